// Consumes job events in Node.js 26. The queue is durable, so no events are lost while the consumer is down.
//
//     npm install amqplib
//     AMQP_URL=amqp://events:PASSWORD@rabbitmq:5672/parsegate node examples/listen.mjs
import amqp from "amqplib";

const QUEUE = "events.node-example"; // the user `events` may declare queues whose names start with `events.`

const connection = await amqp.connect(process.env.AMQP_URL);
connection.on("close", () => process.exit(1)); // let the process manager restart it
const channel = await connection.createChannel();
await channel.assertQueue(QUEUE, { durable: true, arguments: { "x-queue-type": "quorum" } });
await channel.bindQueue(QUEUE, "parsegate.events", "document.*");
await channel.prefetch(20);
await channel.consume(QUEUE, (message) => {
  const event = JSON.parse(message.content); // a CloudEvent
  // An event can arrive twice, with the same `id`. Process it first, then acknowledge it.
  // Events can arrive out of order. If you store the state, ignore `document.deferred` once its job has ended.
  console.log(event.type, event.data.document_id, event.data.state);
  channel.ack(message);
});
console.log("ready");

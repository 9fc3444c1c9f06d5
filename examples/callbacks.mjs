// Receives callbacks in Node.js 26 and verifies their signatures (standardwebhooks.com). Needs no packages.
//
//     export SECRET=$(.venv/bin/parsegate secrets callback --tenant default | grep -o 'whsec_.*')
//     node examples/callbacks.mjs
//
// Submit documents with callback_url=http://127.0.0.1:8002/, and start Parsegate with PARSEGATE_PRIVATE_HOSTS=127.0.0.1.
// To accept callbacks from other hosts, set HOST to the address to listen on.
import { createHmac, timingSafeEqual } from "node:crypto";
import { createServer } from "node:http";

if (!process.env.SECRET) {
  console.error("SECRET is not set. Get it with: parsegate secrets callback --tenant default");
  process.exit(1);
}
const key = Buffer.from(process.env.SECRET.replace(/^whsec_/, ""), "base64");
const TOLERANCE_S = 300;

function isSigned(headers, body) {
  const id = headers["webhook-id"];
  const at = headers["webhook-timestamp"];
  if (!id || Math.abs(Date.now() / 1000 - Number(at)) > TOLERANCE_S) return false;
  const expected = createHmac("sha256", key).update(`${id}.${at}.`).update(body).digest();
  return (headers["webhook-signature"] ?? "").split(" ").some((one) => {
    const [version, signature] = one.split(",");
    const given = Buffer.from(signature ?? "", "base64");
    return version === "v1" && given.length === expected.length && timingSafeEqual(given, expected);
  });
}

async function read(request) {
  const parts = [];
  let size = 0;
  for await (const part of request) {
    size += part.length;
    if (size > 1_000_000) throw new Error("too large");
    parts.push(part);
  }
  return Buffer.concat(parts); // verify the raw bytes: re-serialized JSON would not match the signature
}

const server = createServer(async (request, response) => {
  const body = await read(request).catch(() => null);
  if (body === null) return response.writeHead(400).end();
  if (!isSigned(request.headers, body)) return response.writeHead(401).end();
  const event = JSON.parse(body);
  // Duplicates have the same webhook-id. Respond after processing: without a 2xx, Parsegate retries for three days.
  // Events can arrive out of order. If you store the state, ignore `document.deferred` once its job has ended.
  console.log(event.type, event.data.document_id, event.data.state);
  response.writeHead(204).end();
});
server.listen(Number(process.env.PORT ?? 8002), process.env.HOST ?? "127.0.0.1", () => console.log(`ready on http://127.0.0.1:${server.address().port}`));

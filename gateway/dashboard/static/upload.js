"use strict";
// The upload form. Dropping files anywhere on its page adds them to it.
(() => {
  const byId = (id) => document.getElementById(id);
  const input = byId("file");
  const form = input.form;
  const button = form.querySelector("button");

  const MAX_NAMES = 10;
  const hasFiles = (event) => event.dataTransfer?.types.includes("Files");
  const describe = (note = "") => {
    const names = [...input.files].map((file) => file.name);
    const rest = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : "";
    byId("chosen").textContent = `${names.slice(0, MAX_NAMES).join(", ")}${rest} ${note}`.trim();
    input.setCustomValidity(names.length > input.dataset.max ? `Choose at most ${input.dataset.max} files at a time.` : "");
  };
  input.addEventListener("change", () => describe());
  // A browser sends a quote in a name as %22, and % as it is. An encoded word (RFC 2047) tells the two apart.
  const encoded = (name) => `=?utf-8?b?${btoa(String.fromCharCode(...new TextEncoder().encode(name)))}?=`;
  form.addEventListener("formdata", ({ formData }) => {
    if (![...input.files].some((file) => file.name.includes("%"))) return;
    formData.delete(input.name);
    for (const file of input.files) formData.append(input.name, file, encoded(file.name));
  });
  document.addEventListener("dragover", (event) => {
    if (!hasFiles(event)) return;
    event.preventDefault();
    byId("order").hidden = false;
    byId("drop").classList.add("over");
  });
  document.addEventListener("dragleave", () => byId("drop").classList.remove("over"));
  document.addEventListener("drop", (event) => {
    if (!hasFiles(event)) return;
    event.preventDefault();
    const items = [...event.dataTransfer.items].filter((item) => item.kind === "file");
    // A folder in a file input would make the browser fail the whole form.
    const dropped = items.filter((item) => !item.webkitGetAsEntry()?.isDirectory).map((item) => item.getAsFile());
    const files = new DataTransfer();
    [...input.files, ...dropped].forEach((file) => files.items.add(file));
    input.files = files.files;
    describe(dropped.length < items.length ? "(Folders were left out. Drop the files in them.)" : "");
    byId("order").hidden = false;
    byId("drop").classList.remove("over");
    button.focus();
  });

  // If the session has ended, the login page says that nothing was uploaded, and leads to the form with these options.
  const UPLOAD_HEADER = "Parsegate-Upload-Form";
  const OPTIONS = ["tier", "routing", "encoding"];
  const chosenOptions = () => new URLSearchParams(OPTIONS.map((name) => [name, byId(name).value]));
  const pageWithOptions = () => `/dashboard/upload?${chosenOptions()}`;
  document.addEventListener("htmx:config:request", ({ detail }) => {
    if (input.files.length) detail.ctx.request.headers[UPLOAD_HEADER] = pageWithOptions();
  });

  // Back and reload may pass through the login too, so the address holds the options. The defaults may cost more.
  form.addEventListener("input", ({ target }) => {
    if (OPTIONS.includes(target.id)) history.replaceState(null, "", `${form.dataset.page}?${chosenOptions()}`);
  });

  // After Back, the form must not hold the files that it has sent, or their id. `autocomplete="off"` sees to that
  // where the page is loaded again, and this where the browser kept it.
  addEventListener("pageshow", (event) => {
    if (event.persisted && form.dataset.sentAt) location.reload();
  });

  // After a new login in another tab, the chosen files can still be sent. Another token may be another tenant's.
  function renewFormKey(html) {
    const current = new DOMParser().parseFromString(html, "text/html").querySelector("#order form");
    if (current?.dataset.token === form.dataset.token) form.elements.form_key.value = current.elements.form_key.value;
  }

  const buttonLabel = button.textContent;
  function offerToSendAgain() {
    byId("unreachable").hidden = false;
    button.textContent = buttonLabel;
    delete form.dataset.sentAt;
  }

  // The server drops a long upload that has no session, and the browser then shows only a network error.
  // A form that cannot arrive is not sent, because its error page would lose the chosen files.
  async function checkSessionAndSend() {
    byId("unreachable").hidden = true;
    const headers = { "HX-Request": "true", [UPLOAD_HEADER]: pageWithOptions() };
    const response = await fetch(form.dataset.page, { headers });
    const login = response.headers.get("HX-Redirect");
    if (login) return location.assign(login);
    if (response.status >= 500) return offerToSendAgain();
    if (response.ok) renewFormKey(await response.text());
    form.action = new URL(`?${new URLSearchParams({ back: pageWithOptions() })}`, form.action);
    form.submit();
  }
  document.addEventListener("submit", (event) => {
    if (event.target !== form || event.defaultPrevented) return;
    event.preventDefault();
    checkSessionAndSend().catch(offerToSendAgain);
  });
})();

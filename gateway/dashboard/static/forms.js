"use strict";
// Conveniences for forms. Every form also works without this script.
(() => {
  const byId = (id) => document.getElementById(id);

  // A second click while the first is under way is ignored. The server does not rely on this.
  const REPEAT_AFTER_MS = 3000;
  document.addEventListener("submit", (event) => {
    const form = event.target;
    if (form.method !== "post") return;
    if (Date.now() - Number(form.dataset.sentAt ?? 0) < REPEAT_AFTER_MS) return event.preventDefault();
    form.dataset.sentAt = Date.now();
    if (event.submitter?.dataset.busy) event.submitter.textContent = event.submitter.dataset.busy;
  });

  // After Back, a filter must show what the rows were loaded with, not what was entered to leave the page.
  // `autocomplete="off"` sees to that where the page is loaded again, and this where the browser kept it.
  addEventListener("pageshow", (event) => {
    if (event.persisted) document.querySelectorAll("form[method=get]").forEach((form) => form.reset());
  });

  // Selecting jobs. The list is replaced by live updates, so it is looked up each time.
  const boxes = () => [...document.querySelectorAll("#bulk tbody input[type=checkbox]")];
  const ticked = () => boxes().filter((box) => box.checked).length;
  document.addEventListener("change", ({ target }) => {
    if (!target.closest("#bulk")) return;
    const all = byId("all");
    if (target === all) boxes().forEach((box) => (box.checked = all.checked));
    else all.checked = false;
    all.indeterminate = !all.checked && ticked() > 0;
    byId("selected").textContent = ticked() ? `${all.checked ? "All" : ticked()} selected. Live updates are paused.` : "";
  });
  for (const name of ["htmx:before:request", "htmx:before:swap"]) {
    document.addEventListener(name, (event) => ticked() && event.preventDefault());
  }

  // Dropping files anywhere on the job list or the upload page adds them to the upload form.
  const input = byId("file");
  if (input) {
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
    input.form.addEventListener("formdata", ({ formData }) => {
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
      input.form.querySelector("button").focus();
    });
  }

  const secret = byId("secret");
  if (secret) {
    byId("copy").hidden = !navigator.clipboard;
    byId("copy").addEventListener("click", async () => {
      const failed = await navigator.clipboard.writeText(secret.textContent).catch(() => true);
      byId("copied").textContent = failed ? "Could not copy. Select the token instead." : "Copied.";
    });
    // The Back button must not bring it back.
    addEventListener("pagehide", () => (secret.textContent = ""));
  }
})();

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

  // "Change the mode" is outside the part that live updates replace. It follows them until the user chooses.
  const modes = byId("modes");
  modes?.addEventListener("click", () => delete modes.dataset.follows);
  document.addEventListener("htmx:after:swap", () => {
    if (modes?.dataset.follows) modes.form.elements.mode.value = byId("mode").dataset.code;
  });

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

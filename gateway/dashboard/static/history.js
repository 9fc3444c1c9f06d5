"use strict";
// Makes Back and reload work on a page that answered a form, without sending that form again.
// Such a page gets an address that opens by itself. If the server cannot show its content again, which is then in the
// element #kept, the tab's history entry holds that content. So no server stores the names of skipped files.
(() => {
  const { address, token } = document.currentScript.dataset;
  if (address) history.replaceState(null, "", address);

  function keepOrRestore() {
    const kept = document.getElementById("kept");
    if (!kept) return;
    if (address) {
      history.replaceState({ token, title: document.title, html: kept.innerHTML }, "");
    } else if (history.state?.token === token) {
      const formKey = document.querySelector(".who [name=form_key]").value;
      document.title = history.state.title;
      kept.innerHTML = history.state.html;
      // The user may have logged in again since.
      kept.querySelectorAll("[name=form_key]").forEach((field) => (field.value = formKey));
    }
    // A link within the page, such as "Skip to content", makes a history entry of its own, which starts empty.
    const { state } = history;
    addEventListener("popstate", () => history.state ?? history.replaceState(state, ""));
  }
  // Unlike DOMContentLoaded, this does not wait for the other scripts.
  document.addEventListener("readystatechange", keepOrRestore, { once: true });
})();

"use strict";
// Makes "Back to jobs" and a deletion lead to the list as it was left, also after paging or acting on the job.
(() => {
  const KEY = "job-list-query";
  const list = document.currentScript.dataset.list;
  const isList = (address) => address?.origin === location.origin && address.pathname === list;

  function remember() {
    // A job that is opened in a new tab has only the referrer to go by.
    const referrer = document.referrer ? new URL(document.referrer) : null;
    if (isList(location)) sessionStorage.setItem(KEY, location.search);
    else if (!location.pathname.startsWith(`${list}/`)) sessionStorage.removeItem(KEY);
    else if (isList(referrer)) sessionStorage.setItem(KEY, referrer.search);
  }

  function updateLinks() {
    const query = new URLSearchParams(sessionStorage.getItem(KEY) ?? "");
    query.delete("done"); // The confirmation was shown already.
    const link = document.getElementById("back-to-jobs");
    if (link) link.search = query;
    const form = document.getElementById("delete");
    if (form) form.action = new URL(`?${query}`, form.action);
  }

  function update() {
    remember();
    updateLinks();
  }

  update();
  addEventListener("pageshow", update);
  document.addEventListener("htmx:after:swap", updateLinks);
})();

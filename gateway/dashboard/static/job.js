"use strict";
// Replaces a page preview that failed to load with the note beside it.
(() => {
  async function showNote(image) {
    const note = image.parentElement.nextElementSibling;
    image.parentElement.hidden = true;
    note.hidden = false;
    // An image does not tell why it failed, and reloading helps only if the file itself can be drawn.
    const response = await fetch(image.src).catch(() => null);
    note.querySelector(response?.status === 404 ? ".lasting" : ".passing").hidden = false;
  }
  document.addEventListener("error", (event) => event.target.matches?.(".preview img") && showNote(event.target), true);
  for (const image of document.querySelectorAll(".preview img")) {
    if (image.complete && image.currentSrc && !image.naturalWidth) showNote(image);
  }
})();

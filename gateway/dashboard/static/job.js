"use strict";
// Replaces a page preview that failed to load with the note beside it.
(() => {
  function showNote(image) {
    image.parentElement.hidden = true;
    image.parentElement.nextElementSibling.hidden = false;
  }
  document.addEventListener("error", (event) => event.target.matches?.(".preview img") && showNote(event.target), true);
  for (const image of document.querySelectorAll(".preview img")) {
    if (image.complete && image.currentSrc && !image.naturalWidth) showNote(image);
  }
})();

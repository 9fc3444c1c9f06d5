"""Find the headings of a PDF. `arrange` first judges each page by itself, and routing sees only that result.

1. `looks` describes the main text, and `bookmarks` tags the lines that the file's outline names.
2. `margins` picks the blocks of the margins that may be headings. Any block of the body may be one.
3. `rules` judges each piece that `pieces` cuts from those blocks, by its look, its tag and its number (`numbers`).
4. `page` makes blocks of the pieces. In that, `margins` takes back letterheads, signatures and running headers, and
   `runs` joins the lines of one title and takes back stacks of labels.

Once a batch of pages has been arranged, `outline` completes each of them.

5. `styles` adds the pieces that are set like the document's headings, and `titles` the title of a slide or a cover.
   If they add any, step 4 is repeated.
6. `levels` ranks the styles of the headings.
"""

"""Find the headings of a page. `arrange` takes the first five steps, in this order.

1. `looks` describes the main text, and `bookmarks` tags the lines that the file's outline names.
2. `margins` picks the blocks of the top margin that may be headings. Any block of the body may be one.
3. `rules` judges each piece that `pieces` cuts from those blocks, by its look, its tag and its number (`numbers`).
4. `margins` takes back letterheads, signatures and running headers.
5. `runs` joins the lines of one title, and takes back stacks of labels.
6. `levels` ranks the styles of the headings, once a batch of pages has been arranged.
"""

"""Works out on this machine what routing would save on some files, for ``quote``, ``compare`` and ``parse``.

`files` counts their pages, `pages` classifies all of them or a sample, `prices` prices them, and `report` prints that.
"""

"""What the commands remember about the files that stay local. ``parse``, ``submit`` and ``compare`` all ask here.

`choices.py` owns the choices of local mode, and `places.py` the places of the tag `local-only`. Both keep their facts
in a `log.py` in the home directory, and in another in the output folder. Where the logs differ, the later fact wins.
A folder can also carry its own mark, which `marks.py` reads and writes.
"""

"""``parsegate parse``: turns files, folders and URLs into a folder of results.

`command.py` takes a file through the folders in this order: `inputs`, `drive`, `urls`, `kept_local`, `plan`,
`decisions`, `pricing`, `jobs`, `results` and `report`. The steps share the output folder's `record` and a `server`.
"""

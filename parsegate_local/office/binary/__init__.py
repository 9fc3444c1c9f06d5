"""The binary formats: DOC, PPT, XLS and XLSB."""

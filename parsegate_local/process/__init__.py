"""The parent's handle on a child process, and the steps in which one or two children read a document."""

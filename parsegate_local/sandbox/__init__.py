"""What the parser's child gives up before it opens a document. `docs/security.md` says what that stops."""

"""The subcommands, each imported on use."""

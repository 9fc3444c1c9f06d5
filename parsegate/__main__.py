"""``python -m parsegate``."""

from parsegate.cli import main

if __name__ == "__main__":
    main()

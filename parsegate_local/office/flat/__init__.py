"""Documents that Word or LibreOffice saved as one XML file. Each becomes the package of its zipped form."""

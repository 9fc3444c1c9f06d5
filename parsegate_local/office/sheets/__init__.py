"""Workbooks (XLSX and XML Spreadsheet 2003)."""

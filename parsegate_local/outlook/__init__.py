"""Reads the `.msg` files of Outlook. The layouts follow Microsoft's [MS-OXMSG] and [MS-OXPROPS]."""

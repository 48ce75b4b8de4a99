# unmark MARK notes that the connections are spread.
rm -f "$1"

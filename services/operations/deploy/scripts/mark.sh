# mark FILE TEXT makes the machine remember a text.
printf '%s\n' "$2" >"$1.new"
sync "$1.new"
mv -f "$1.new" "$1"

# discard NAME... deletes credentials, with the copies that earlier runs have kept of them.
for name; do
	rm -f "$etc"/replaced/*/"$name" "$etc"/replaced/*/"$name".~*~ "$etc/$name"
done

# forget MARK takes away what the services of a machine have shared, and keeps a copy of it.
rm -f "$1"
cd $etc 2>/dev/null || exit 0
for file in credentials/* files/* certs/ca.pem; do
	keep "$file"
	rm -f "$file"
done

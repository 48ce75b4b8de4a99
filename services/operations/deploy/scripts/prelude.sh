# Every script begins with this. Names and values come only as arguments, and secrets only on standard input.
set -eu
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C TZ=UTC0
umask 077
cd /
etc=/etc/chancery work=/var/lib/chancery-deploy run=/run/chancery-deploy.run step=/run/chancery-deploy.step
now=$(date +%Y%m%dT%H%M%SZ)
# A login shell may print lines of its own, so ours have a mark.
say() { printf 'chancery: %s\n' "$*"; }
fail() { printf '%s\n' "$*" >&2; exit 1; }
# A package manager must not be cut short because nobody reads its output any more.
quietly() { output=$("$@" 2>&1) || fail "$output"; }
checksum() { sha256sum | cut -d ' ' -f 1; }
# keep saves a file below $etc before it is replaced, because it may be the last copy of a key.
keep() {
	[ -e "$etc/$1" ] || return 0
	mkdir -p "$(dirname "$etc/replaced/$now/$1")"
	cp -p --backup=numbered "$etc/$1" "$etc/replaced/$now/$1"
}

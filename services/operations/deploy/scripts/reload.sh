# reload MARK spread|done gives HAProxy the file on standard input. The mark stays until the connections are spread.
config=/etc/haproxy/haproxy.cfg
gzip -d >$config.new
chmod 644 $config.new
output=$(haproxy -c -f $config.new 2>&1) || { rm $config.new; fail "$output"; }
: >"$1"
cmp -s $config $config.new || cp -p $config "$config.replaced-$now"
# An empty file after a loss of power would pass for a host without HAProxy.
sync $config.new
mv -f $config.new $config
quietly systemctl enable haproxy
quietly systemctl reload-or-restart haproxy
[ "$2" = spread ] || rm "$1"

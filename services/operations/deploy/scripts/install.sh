# install FORMAT SUM installs the uploaded package. That restarts nothing, and keeps the settings.
umask 022
case $1 in
deb) quietly dpkg --force-confold --install $work/package ;;
rpm) quietly rpm --upgrade --oldpackage --replacepkgs $work/package ;;
esac
rm -f $work/package $work/chancery
found=$(command -v chancery)
[ "$(checksum <"$found")" = "$2" ] || fail "$found hides the package's binary: remove it"

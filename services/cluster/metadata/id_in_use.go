package metadata

import (
	"net"
	"strconv"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// IDInUse is the error of a process whose id is held by another live registration, which has the given endpoints.
func IDInUse(kind string, id int32, holder []Endpoint) error {
	where := "an unknown address"
	if len(holder) > 0 {
		where = holder[0].Host
		if port := holder[0].Port; port != 0 {
			where = net.JoinHostPort(where, strconv.Itoa(int(port)))
		}
	}
	return errcode.DuplicateBrokerRegistration.Errorf("node.id %d is in use by the %s at %s: if that one has crashed, the id is free after "+
		"broker.session.timeout.ms; otherwise set another node.id", id, kind, where)
}

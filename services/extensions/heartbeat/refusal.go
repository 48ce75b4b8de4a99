package heartbeat

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// refusalTag is in BrokerRegistration's response, which has no field for a message.
const refusalTag = 10_100

// Refuse puts an error into the response to a registration.
func Refuse(resp *kmsg.BrokerRegistrationResponse, err error) {
	resp.ErrorCode = int16(errcode.Of(err))
	resp.UnknownTags.Set(refusalTag, []byte(errcode.Text(err)))
}

// Refusal returns the error in the response to a registration, or nil.
func Refusal(resp *kmsg.BrokerRegistrationResponse) error {
	code := errcode.Code(resp.ErrorCode)
	if reason := value(&resp.UnknownTags, refusalTag); code != errcode.None && len(reason) > 0 {
		return code.Errorf("%s", reason)
	}
	return code.Err()
}

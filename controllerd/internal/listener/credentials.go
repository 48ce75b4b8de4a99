package listener

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/delegation"
	"chancery.example/chancery.git/services/kafka/sasl"
	"chancery.example/chancery.git/services/kafka/scram"
)

// outsideLogin answers SaslHandshake and SaslAuthenticate requests that are not part of a login.
func (*Listener) outsideLogin(req kmsg.Request) kmsg.Response { return sasl.IllegalState(req) }

func (l *Listener) describeScramCredentials(req *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
	image := l.State().Image
	return scram.Describe(req, "", image.ScramCredentials(), image.ScramCredential)
}

func (l *Listener) describeTokens(req *kmsg.DescribeDelegationTokenRequest) kmsg.Response {
	return delegation.SecretOf(configdef.NewNode(l.Properties)).Describe(req, l.State().Image.DelegationTokens())
}

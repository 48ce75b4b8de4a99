package report

// FilePasswords lists where the gateways' files have a PLAIN password of Query.User, which no request can change. It needs Describe
// on the cluster.
const FilePasswords Kind[UserQuery, FilePassword] = "file-passwords"

// FilePassword is one gateway's listener that takes such a password.
type FilePassword struct {
	Listener string `json:"listener"`
}

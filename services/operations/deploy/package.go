package deploy

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// packageFile is in memory, so that every machine gets the same one.
type packageFile struct {
	path, format string
	data         []byte
}

func openPackage(path string) (*packageFile, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("--package: %w", err)
	}
	for format, magic := range map[string]string{"deb": "!<arch>\n", "rpm": "\xed\xab\xee\xdb"} {
		if bytes.HasPrefix(data, []byte(magic)) {
			return &packageFile{path, format, data}, nil
		}
	}
	return nil, fmt.Errorf("--package %s: expected a .deb or .rpm file; install anything else on each machine yourself, and then run the command without the flag", path)
}

func (p *packageFile) reader() io.Reader { return bytes.NewReader(p.data) }

// inspectPackage lets a machine read the package, because the operator's own may lack the tools.
func (r *run) inspectPackage(ctx context.Context, host string) (*plan.Binary, error) {
	p := r.pkg
	lines, err := r.ask(ctx, host, []string{"unpack", "inspect"}, p.reader(), p.format)
	if err != nil {
		return nil, fmt.Errorf("read %s on %s: %w", p.path, host, err)
	}
	fields := strings.Fields(strings.Join(lines, " "))
	if len(fields) != 3 || fields[0] != "chancery" {
		return nil, fmt.Errorf("--package %s is not a package of chancery", p.path)
	}
	// A package has a tilde where the version of a prerelease has a dash.
	return &plan.Binary{Version: strings.Replace(fields[1], "~", "-", 1), Sum: fields[2]}, nil
}

package connect

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// AdminAccess is what a context has for the admin ports. It refers to files, and so follows their changes.
type AdminAccess struct {
	// Keystore and Truststore are PEM files with the admin certificate and the cluster's CA.
	Keystore   string `yaml:"keystore,omitempty"`
	Truststore string `yaml:"truststore,omitempty"`
	// Controllers are the controllers' admin ports, which a cluster that is down cannot tell.
	Controllers []string `yaml:"controllers,omitempty"`
	// Dir is the folder of 'chancery init'.
	Dir string `yaml:"dir,omitempty"`
}

// UseFolder makes the context that of the cluster in a folder of 'chancery init'.
func (c *Context) UseFolder(dir string) error {
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	c.BootstrapServers = ""
	c.CommandConfig = filepath.Join(absolute, "admin.properties")
	c.Admin = AdminAccess{Keystore: filepath.Join(absolute, "secrets", "admin.pem"), Truststore: filepath.Join(absolute, "secrets", "ca.pem"), Dir: absolute}
	if _, err := os.Stat(c.CommandConfig); err != nil {
		return fmt.Errorf("expected a folder that 'chancery init' has written: %w", err)
	}
	return nil
}

// PortsOf returns the admin ports of a service, such as "controllerd", as far as the context knows them without asking the cluster.
func (a AdminAccess) PortsOf(service string) (ports []string, _ error) {
	if service == "controllerd" && len(a.Controllers) > 0 {
		return a.Controllers, nil
	}
	if a.Dir == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(a.Dir)
	if err != nil {
		return nil, err
	}
	for _, machine := range entries {
		if !machine.IsDir() {
			continue
		}
		port, err := adminPortIn(filepath.Join(a.Dir, machine.Name(), service+".properties"))
		if err != nil {
			return nil, err
		}
		if port != "" {
			ports = append(ports, net.JoinHostPort(machine.Name(), port))
		}
	}
	return ports, nil
}

// adminPortIn returns nothing if there is no such file, or if it is one of the operator's own.
func adminPortIn(path string) (string, error) {
	text, err := config.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !config.IsFromInit(text) {
		return "", nil
	}
	settings, err := config.Read(path, nil)
	if settings == nil { // A variable may resolve only on the machine.
		return "", err
	}
	_, port, err := net.SplitHostPort(settings.Map()[string(configdef.AdminListeners)])
	if err != nil {
		return "", fmt.Errorf("%s: %s: %w", path, configdef.AdminListeners, err)
	}
	return port, nil
}

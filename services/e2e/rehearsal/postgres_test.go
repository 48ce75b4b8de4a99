package rehearsal

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

// postgres is a server with the tables of testdata/bank.sql.
type postgres struct{ port string }

func startPostgres(t testing.TB, m machine) postgres {
	dir := filepath.Join(m.data, "postgres")
	testkit.Must(t, os.Mkdir(dir, 0o700))
	owner := &syscall.SysProcAttr{}
	if os.Getuid() == 0 { // PostgreSQL refuses to run as root.
		const nobody = 65534
		owner.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
		testkit.Must(t, os.Chown(dir, nobody, nobody))
	}
	asOwner := func(program string, args ...string) *exec.Cmd {
		cmd := exec.Command(program, append(args, "-D", dir)...)
		cmd.Dir = dir
		cmd.SysProcAttr = owner
		return cmd
	}
	mustRun(t, asOwner("initdb", "--no-sync", "--auth=trust", "--username=postgres", "--encoding=UTF8", "--locale=C"))
	db := postgres{port: strconv.Itoa(testkit.FreePorts(t, 1))}
	server := m.start(t, "postgres", asOwner("postgres", "-h", "127.0.0.1", "-p", db.port, "-k", "", "-F", "-c", "wal_level=logical"), nil)
	t.Cleanup(func() {
		server.cmd.Process.Signal(syscall.SIGQUIT) // SIGKILL would leave its shared memory behind.
		<-server.exited
	})
	await(t, "PostgreSQL", func() error {
		testkit.Must(t, server.ended())
		_, err := output(db.psql("-c", "SELECT 1"))
		return err
	})
	mustRun(t, db.psql("-f", "testdata/bank.sql"))
	return db
}

func (db postgres) psql(args ...string) *exec.Cmd {
	connection := "host=127.0.0.1 user=postgres dbname=postgres client_encoding=UTF8 port=" + db.port
	return exec.Command("psql", append(args, "-XAt", "-v", "ON_ERROR_STOP=1", "-d", connection)...)
}

func (db postgres) change() error {
	_, err := output(db.psql("-c", "CALL do_business()"))
	return err
}

// rows returns the columns of each TABLE/ID.
func (db postgres) rows(t testing.TB) map[string]string {
	rows := map[string]string{}
	for line := range strings.Lines(mustRun(t, db.psql("-c", "TABLE printed"))) {
		key, columns, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		rows[key] = columns
	}
	return rows
}

package playground

import (
	"bytes"
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"syscall"
)

// A playground is a cluster of local processes, which one supervisor process runs. Commands such as 'chancery playground kill' run in
// other processes, and reach the supervisor over HTTP, with the address and the secret from a file in the playground's directory. This
// file has both sides.

// The commands that name a process.
const (
	Kill   = "kill"
	Stop   = "stop"
	Start  = "start"
	Pause  = "pause"
	Resume = "resume"
)

// commandDown stops the whole playground.
const commandDown = "down"

// controlHandler serves the commands of other processes.
func (s *supervisor) controlHandler(secret string) http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, run func(r *http.Request, query url.Values) (answer any, _ error)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if answer, err := run(r, r.URL.Query()); err != nil {
				http.Error(w, err.Error(), http.StatusConflict)
			} else if answer != nil {
				w.Header().Set("Content-Type", "application/json")
				_ = json.NewEncoder(w).Encode(answer) // An error means that the client has disconnected.
			}
		})
	}
	handle("GET /status", func(*http.Request, url.Values) (any, error) { return s.processes(), nil })
	handle("POST /restart", func(r *http.Request, q url.Values) (any, error) { return nil, s.restart(r.Context(), q) })
	handle("POST /add", func(r *http.Request, q url.Values) (any, error) {
		return s.add(r.Context(), serviceStorage, q)
	})
	handle("POST /add-gateway", func(r *http.Request, q url.Values) (any, error) {
		return s.add(r.Context(), serviceGateway, q)
	})
	handle("POST /remove", func(_ *http.Request, q url.Values) (any, error) { return nil, s.remove(q.Get("name")) })
	handle("POST /{command}", func(r *http.Request, q url.Values) (any, error) {
		return nil, s.command(r.Context(), r.PathValue("command"), q.Get("name"))
	})
	want := []byte("Bearer " + secret)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), want) != 1 {
			http.Error(w, "not the owner of this playground", http.StatusForbidden)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

func (s *supervisor) command(ctx context.Context, command, name string) error {
	if command == commandDown {
		return s.down(ctx)
	}
	c, err := s.find(name)
	if err != nil {
		return err
	}
	switch command {
	case Kill:
		return c.end(ctx, syscall.SIGKILL, Killed)
	case Stop:
		return c.end(ctx, syscall.SIGTERM, Stopped)
	case Start:
		return c.start()
	case Pause:
		return c.signal(Running, syscall.SIGSTOP, Paused)
	case Resume:
		return c.signal(Paused, syscall.SIGCONT, Running)
	}
	return fmt.Errorf("unknown command %q", command)
}

// Status asks the supervisor of a directory for its processes.
func Status(ctx context.Context, dir string) (processes []Process, err error) {
	err = ask(ctx, dir, http.MethodGet, "status", &processes)
	return processes, err
}

// Command has the supervisor of a directory kill, stop, start, pause or resume a process, and waits until that is done.
func Command(ctx context.Context, dir, command, name string) error {
	return ask(ctx, dir, http.MethodPost, command+"?name="+url.QueryEscape(name), nil)
}

// Down stops the playground in a directory, and waits until all its processes have exited.
func Down(ctx context.Context, dir string) error {
	return ask(ctx, dir, http.MethodPost, commandDown, nil)
}

// ask calls the supervisor of a directory. Its answer is decoded unless that is nil.
func ask(ctx context.Context, dir, method, path string, answer any) error {
	state, err := readState(dir)
	if err != nil {
		return err
	}
	switch got, err := call(ctx, method, state.Control+"/"+path, http.Header{"Authorization": {"Bearer " + state.Secret}}); {
	case got.status == 0 && ctx.Err() == nil:
		return fmt.Errorf("no playground runs in %s: process %d, which wrote %s, does not answer", dir, state.PID, stateFile)
	case err != nil || answer == nil:
		return err
	default:
		return json.Unmarshal(got.body, answer)
	}
}

// reply is the answer of a supervisor or an admin port. Its status is 0 if there was none.
type reply struct {
	status   int
	location string
	body     []byte
}

// call sends a request to HOST:PORT/PATH, and follows no redirect. Any status but 200 is an error with the text of the answer.
func call(ctx context.Context, method, target string, header http.Header) (reply, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+target, http.NoBody)
	if err != nil {
		return reply{}, err
	}
	maps.Copy(req.Header, header)
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return reply{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(strings.TrimSpace(string(bytes.ToValidUTF8(body, nil))))
	}
	return reply{resp.StatusCode, resp.Header.Get("Location"), body}, err
}

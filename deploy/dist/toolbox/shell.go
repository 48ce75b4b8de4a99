package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/term"
	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"
)

const (
	// stopGrace is how long a command may take to end after the shell has passed a signal on to it.
	stopGrace = time.Minute

	exitNotFound   = 127
	exitTerminated = 128 + 15
)

// shell interprets Bash's language from -c, a file or standard input.
func shell(args []string) error {
	var set []string
	var inline bool
	for ; len(args) > 0 && strings.HasPrefix(args[0], "-"); args = args[1:] {
		for _, letter := range args[0][1:] {
			switch letter {
			case 'c':
				inline = true
			case 'e', 'u', 'x':
				set = append(set, "-"+string(letter))
			case 'l': // There is no profile to read.
			default:
				return usage("sh [-elux] [-c COMMANDS | FILE] [ARGUMENT...]")
			}
		}
	}
	name := "sh"
	source := io.Reader(os.Stdin)
	switch {
	case len(args) == 0:
	case inline && len(args) == 1:
		source = strings.NewReader(args[0])
		args = nil
	case inline:
		source = strings.NewReader(args[0])
		name = args[1]
		args = args[2:]
	default:
		file, err := os.Open(args[0])
		if err != nil {
			return err
		}
		defer file.Close()
		source = file
		name = args[0]
		args = args[1:]
	}
	runner, err := interp.New(interp.StdIO(os.Stdin, os.Stdout, os.Stderr), interp.Params(append(append(set, "--"), args...)...),
		interp.OpenHandler(open),
		interp.ExecHandlers(func(interp.ExecHandlerFunc) interp.ExecHandlerFunc { return runProgram }))
	if err != nil {
		return err
	}
	if source == os.Stdin && term.IsTerminal(syscall.Stdin) {
		return prompt(runner)
	}
	script, err := syntax.NewParser().Parse(source, name)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err = runner.Run(ctx, script)
	if err != nil && ctx.Err() != nil {
		return interp.ExitStatus(exitTerminated)
	}
	return err
}

// prompt runs each line as it is typed.
func prompt(runner *interp.Runner) error {
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // Ctrl-C is for the running command.
	parser := syntax.NewParser()
	fmt.Print("$ ")
	for statements, err := range parser.InteractiveSeq(os.Stdin) {
		if err != nil {
			return err
		}
		if parser.Incomplete() {
			fmt.Print("> ")
			continue
		}
		for _, statement := range statements {
			if err := runner.Run(context.Background(), statement); runner.Exited() {
				return err
			}
		}
		fmt.Print("$ ")
	}
	return nil
}

func runProgram(ctx context.Context, args []string) error {
	state := interp.HandlerCtx(ctx)
	if _, err := interp.LookPathDir(state.Dir, state.Env, args[0]); err != nil {
		fmt.Fprintf(state.Stderr, "%v; this image has chancery, and: %s\n", err, commandNames())
		return interp.ExitStatus(exitNotFound)
	}
	return interp.DefaultExecHandler(stopGrace)(ctx, args)
}

// open adds Bash's /dev/tcp/HOST/PORT to the files of redirections.
func open(ctx context.Context, path string, flag int, mode os.FileMode) (io.ReadWriteCloser, error) {
	address, ok := strings.CutPrefix(path, "/dev/tcp/")
	if !ok {
		return interp.DefaultOpenHandler()(ctx, path, flag, mode)
	}
	host, port, _ := strings.Cut(address, "/")
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err} // Any other type would end the script.
	}
	return conn, nil
}

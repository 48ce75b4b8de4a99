package session

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/output"
)

// ReadPassword asks for a new password twice, or reads it from standard input.
func (s *Session) ReadPassword(ctx context.Context) (string, error) {
	password, err := s.readPassword(ctx)
	if err != nil {
		return "", err
	}
	if err := kafkaadmin.CheckPassword(password); err != nil {
		return "", fmt.Errorf("%w on standard input", err)
	}
	return password, nil
}

func (s *Session) readPassword(ctx context.Context) (string, error) {
	tty, ok := s.Cmd.InOrStdin().(*os.File)
	if !ok || !output.IsTerminal(tty) {
		data, err := s.ReadUpTo(ctx, "-", 2*kafkaadmin.MaxPasswordBytes)
		return strings.TrimRight(string(data), "\r\n"), err
	}
	// In raw mode Ctrl-C is input, so the terminal is always restored.
	state, err := term.MakeRaw(int(tty.Fd()))
	if err != nil {
		return "", err
	}
	defer func() { _ = term.Restore(int(tty.Fd()), state) }()
	prompt := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{Interruptible(ctx, tty), s.Cmd.ErrOrStderr()}, "")
	password, err := prompt.ReadPassword("Password: ")
	if err != nil {
		return "", context.Canceled
	}
	if again, _ := prompt.ReadPassword("Again: "); again != password {
		return "", errors.New("the passwords differ")
	}
	return password, nil
}

// AskFirst shows a warning, and lets a person at a terminal stop the command. A script goes on.
func (s *Session) AskFirst(ctx context.Context, warning error) error {
	s.Warn(warning)
	if warning == nil || s.DryRun || !output.IsTerminal(s.Cmd.InOrStdin()) {
		return nil
	}
	fmt.Fprint(s.Cmd.ErrOrStderr(), "Go on? [y/N] ")
	if answer := strings.ToLower(strings.TrimSpace(readLine(ctx, s.Cmd.InOrStdin()))); answer != "y" && answer != "yes" {
		return errors.New("nothing was changed")
	}
	return nil
}

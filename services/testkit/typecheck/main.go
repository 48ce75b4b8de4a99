// Typecheck checks that the module's code and tests have no type error on another platform, such as darwin/arm64.
// It must never compile them, which takes twenty times as long.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/tools/go/packages"
)

func main() {
	if err := check(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1) //nolint:forbidigo // This is a main function.
	}
}

func check(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: typecheck OS/ARCH")
	}
	system, arch, _ := strings.Cut(args[0], "/")
	loaded, err := packages.Load(&packages.Config{
		// With NeedDeps, the dependencies' types come from their source, and not from the compiler.
		Mode:  packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax,
		Env:   append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0"),
		Tests: true,
	}, "./...")
	if err != nil {
		return err
	}
	if len(loaded) == 0 {
		return errors.New("there are no packages here: run this in the module's root")
	}
	if n := packages.PrintErrors(loaded); n > 0 {
		return fmt.Errorf("%d errors on %s", n, args[0])
	}
	fmt.Printf("%d packages have no error on %s\n", len(loaded), args[0])
	return nil
}

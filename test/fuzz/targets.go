package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// pkg is a package that has tests.
type pkg struct {
	path string // for imports
	dir  string // below the root, as go test takes it: ./ca/san
}

// target is a fuzz target.
type target struct {
	pkg
	name string
}

func (t target) String() string { return t.dir + " " + t.name }

var declaresTarget = regexp.MustCompile(`(?m)^func (Fuzz\w*)\(\w+ \*testing\.F\)`)

// findTargets lists the chosen targets, package by package. It reads the sources, which is faster than building them for go test -list.
func findTargets(ctx context.Context, o options) (targets []target, err error) {
	patterns := o.packages
	if len(patterns) == 0 {
		patterns = []string{"./..."}
	}

	const format = `{{.ImportPath}} {{.Module.Path}} {{join .TestGoFiles " "}} {{join .XTestGoFiles " "}}`
	listed, err := goOutput(ctx, o, append([]string{"list", "-buildvcs=false", "-f", format}, patterns...)...)
	if err != nil {
		return nil, err
	}

	for line := range strings.Lines(listed) {
		words := strings.Fields(line)
		p := pkg{path: words[0], dir: "." + strings.TrimPrefix(words[0], words[1])}

		for _, file := range words[2:] {
			text, err := os.ReadFile(filepath.Join(o.root, p.dir, file))
			if err != nil {
				return nil, err
			}

			for _, match := range declaresTarget.FindAllSubmatch(text, -1) {
				if o.names == nil || o.names.Match(match[1]) {
					targets = append(targets, target{pkg: p, name: string(match[1])})
				}
			}
		}
	}
	return targets, nil
}

// goOutput runs the go command in the root, and returns what it prints.
func goOutput(ctx context.Context, o options, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = o.root
	cmd.Stderr = os.Stderr

	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}

// Package sshclient has the commands for SSH that chancery and chancery-sign share: the commands for users' computers and for hosts.
package sshclient

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"chancery/api"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/sshca/sshapi"
)

// Send sends a request to the server. It returns only successful responses.
type Send func(ctx context.Context, op api.Operation, body []byte) (*http.Response, error)

// Connect gives a command the flags that name the server, and returns how it is reached. An anonymous command needs no login.
type Connect func(c *cobra.Command, anonymous bool) Send

// maxAnswer bounds a response in bytes. A revocation list has 8 for each certificate.
const maxAnswer = 64 << 20

func (send Send) read(ctx context.Context, op api.Operation, body []byte) ([]byte, error) {
	resp, err := send(ctx, op, body)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
	if err != nil {
		return nil, fmt.Errorf("reading the response: %w", err)
	}
	if len(answer) > maxAnswer {
		return nil, fmt.Errorf("the response is longer than %d MiB", maxAnswer>>20)
	}

	return answer, nil
}

// issued is a certificate with what the server said of it.
type issued struct {
	sshapi.Certificate
	cert *ssh.Certificate
	raw  jsontext.Value
	due  time.Time // in place of a certificate; see [sshapi.NotDue]
}

func (send Send) askForCertificate(ctx context.Context, op api.Operation, request any) (got issued, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return got, exit.Errorf(exit.Usage, "an argument is not text in UTF-8")
	}
	if got.raw, err = send.read(ctx, op, body); err != nil {
		return got, err
	}

	var young sshapi.NotDue
	if op.Path == sshapi.RenewHost.Path && json.Unmarshal(got.raw, &young) == nil && !young.Due.IsZero() {
		got.due = young.Due
		return got, nil
	}

	if err := json.Unmarshal(got.raw, &got.Certificate); err != nil {
		return got, fmt.Errorf("reading the response: %w", err)
	}
	if got.cert, err = sshapi.ReadCertificate([]byte(got.Certificate.Certificate)); err != nil {
		return got, fmt.Errorf("the certificate in the response: %w", err)
	}

	return got, nil
}

// output is what a command does with its certificate.
type output struct {
	json bool
}

func (o *output) flags(c *cobra.Command) {
	c.Flags().BoolVar(&o.json, "json", false, "print the response as JSON")
}

// write asks for a certificate and puts it into a file. It learns first whether it can: an invitation works only once.
func (o output) write(c *cobra.Command, send Send, op api.Operation, request any, file string) error {
	if file == "-" {
		got, err := send.askForCertificate(c.Context(), op, request)
		if err != nil {
			return err
		}
		return o.print(c, got, sshapi.Line(got.cert))
	}

	out := userfile.Output{Path: file, Kind: certificateKind}
	if err := out.Check(); err != nil {
		return err
	}

	got, err := send.askForCertificate(c.Context(), op, request)
	if err != nil {
		return err
	}
	if !got.due.IsZero() && o.json {
		return printJSON(c, got.raw)
	}
	if !got.due.IsZero() { // scripts reload sshd if standard output has a line
		plaintext.Printf(c.ErrOrStderr(), "%s: not due before %s\n", file, got.due)
		return nil
	}

	if err := out.Write(ssh.MarshalAuthorizedKey(got.cert)); err != nil {
		return err
	}

	return o.print(c, got, file+": "+got.describe())
}

var certificateKind = &userfile.Kind{Name: "an SSH certificate", Matches: func(text []byte) bool {
	_, err := sshapi.ReadCertificate(text)
	return err == nil
}}

func (got issued) describe() string {
	return plaintext.Visible(fmt.Sprintf("%s certificate for %s until %s, serial %s",
		got.Type, strings.Join(got.Principals, ", "), got.NotAfter.UTC().Format(time.RFC3339), got.Serial))
}

func (o output) print(c *cobra.Command, got issued, line string) error {
	if o.json {
		return printJSON(c, got.raw)
	}
	return plaintext.Printf(c.OutOrStdout(), "%s\n", line)
}

func printJSON(c *cobra.Command, raw jsontext.Value) error {
	if err := raw.Indent(jsontext.WithIndent("  ")); err != nil {
		return fmt.Errorf("reading the response: %w", err)
	}
	return plaintext.Printf(c.OutOrStdout(), "%s\n", plaintext.Verbatim(plaintext.ShowControls(strings.TrimSpace(string(raw)))))
}

// Read parses a small file.
func Read[T any](file string, parse func([]byte) (T, error)) (none T, err error) {
	if file == "-" {
		return none, exit.Errorf(exit.Usage, "name a file; standard input is /dev/stdin")
	}

	f, err := os.Open(file)
	if err != nil {
		return none, exit.With(exit.Usage, err)
	}
	defer f.Close()

	text, err := io.ReadAll(io.LimitReader(f, sshapi.MaxKeyFile+1))
	if err != nil {
		return none, exit.With(exit.Usage, err)
	}
	parsed, err := parse(text)
	if err != nil {
		return none, exit.Errorf(exit.Usage, "%s: %w", file, err)
	}

	return parsed, nil
}

// certificateFile returns where OpenSSH looks for the certificate of a public key.
func certificateFile(publicKey string) string {
	return strings.TrimSuffix(publicKey, ".pub") + "-cert.pub"
}

// Split reads lists of names with commas, as ssh-keygen -n takes them.
func Split(lists []string) (names []string) {
	for _, list := range lists {
		for name := range strings.SplitSeq(list, ",") {
			names = append(names, strings.TrimSpace(name))
		}
	}
	return names
}

// CAFlag adds the flag that names an SSH CA.
func CAFlag(c *cobra.Command, name *string) {
	c.Flags().StringVar(name, "ca", "", "`NAME` of the SSH CA; default: the one named default, or the only one")
}

func example(lines ...string) string {
	return "  " + cmdline.Name() + " ssh " + strings.Join(lines, "\n  "+cmdline.Name()+" ssh ")
}

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// TestOneCommandForEachTask uses connect, key and audit list for tasks of several features, and --reason where no officers are asked.
func TestOneCommandForEachTask(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }

	t.Step("connect sets up devices and SSH from flags and from files", func() {
		s.Approve(s.Asked("connect", "default", "--for", "devices", "--domains", "net.example", "--software-key", "--key", "scep-soft"))
		expect.Contains(t, "the key", s.Command(0, "key", "show", "scep-soft"), "secret")

		file := s.TempFile("ssh.yaml", "hosts: {roles: {default: {principals: ['dns:**.example.internal']}}}")
		s.Approve(s.Asked("connect", "lab", "--for", "ssh", "--file", file))
		expect.Contains(t, "the second run", s.Command(1, "connect", "lab", "--for", "ssh", "--file", file), "already")
		expect.Contains(t, "both", s.Command(2, "connect", "lab", "--for", "ssh", "--file", file, "--domains", "a.example"), "only --file")
	})
	t.Step("key and audit list cover encryption keys", func() {
		s.Decided("key", "create", "orders", "--purpose", "encryption")
		s.Command(0, "encrypt", s.TempFile("order.txt", "an order"), "--key", "orders", "--out", in("order.sealed"))
		await.Until(t, "the use is counted", func() bool {
			out, code := s.Try("audit", "list", "--key", "orders", "--summary")
			return code == 0 && strings.Contains(out, "admin token")
		})

		expect.Contains(t, "the usable keys", s.Command(0, "key", "list", "--usable"), "orders")
		expect.Contains(t, "the usage", s.Command(0, "key", "show", "orders", "--usage"), "version 1: key orders")
		expect.Contains(t, "the summary", s.Command(0, "audit", "list", "--key", "orders", "--summary", "--since", "7d", "--csv"),
			"admin-token,data-key,1,")
		expect.Contains(t, "the uses of the file", s.Command(0, "audit", "list", "--ciphertext", in("order.sealed")), "data-key")
		expect.Contains(t, "a filter", s.Command(2, "audit", "list", "--key", "orders", "--summary", "--op", "vote"), "--op")
		expect.Contains(t, "a wrong signature",
			s.Command(7, "verify", in("order.sealed"), "--key", "issuing", "--sig", in("order.sealed")), "not a signature of key issuing")
	})
	t.Step("a certificate's file is shown without a server", func() {
		s.Command(0, "cert", "issue", "www.example.internal", "--out", in("www"))
		out := program.Must(t, []string{"HOME=" + dir, "XDG_CONFIG_HOME=" + dir}, program.Chancery, "cert", "show", in("www.pem"))
		expect.Contains(t, "cert show", out, "TLS server")
		expect.Contains(t, "cert show", out, "revocation was not checked")
	})
	t.Step("a terminal is asked for the cause that goes with a reason", func() {
		s.Command(0, "cert", "issue", "old.example.internal", "--out", in("old"))
		line := program.Chancery + " cert revoke " + in("old.pem") + " --reason 'key leaked' --dir " + s.Dir
		program.Must(t, nil, "sh", "-c", `echo key-compromise | script -qec "$0" /dev/null`, line)
		expect.Contains(t, "cert show", s.Command(0, "cert", "show", in("old.pem")), "keyCompromise")
	})
	t.Step("every reason reaches the audit log", func() {
		s.Command(0, "enrol", "invite", "sw1.net.example")
		s.Command(0, "acme", "eab", "create", "web-team")
		s.Command(0, "people", "invite", "ada", "--role", "auditor")
		request := s.Asked("key", "create", "notes", "--purpose", "document")

		commands := [][]string{
			{"cert", "hold", in("www.pem")}, {"cert", "release", in("www.pem")},
			{"cert", "revoke", "www.example.internal", "--cause", "superseded"},
			{"cert", "revoke", in("www.pem"), "--cause", "keyCompromise"}, {"approve", "cancel", request},
			{"enrol", "revoke", "sw1.net.example"}, {"acme", "eab", "revoke", "web-team"}, {"people", "withdraw", "ada"},
		}
		for i, command := range commands {
			expect.Contains(t, "a long reason", s.Command(1, append(command, "--reason", strings.Repeat("a", 1001))...), "the limit is")
			s.Command(0, append(command, "--reason", fmt.Sprint("ticket ", i))...)
		}

		s.AwaitCheckpoint()
		log := s.Command(0, "audit", "export", "--format", "jsonl")
		for i, command := range commands {
			expect.Contains(t, fmt.Sprint("the audit log after ", command), log, fmt.Sprint("ticket ", i))
		}
		expect.Contains(t, "the request", s.Command(0, "approve", "show", request), "cancelled by api:admin-token: ticket 4")
		s.AuditVerify()
		s.ExportVerify()
	})
}

package cert

import (
	"cmp"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca/endpoint"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/certfile"
	"chancery/internal/egress"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/serial"
)

// endpointReport is one endpoint in the output of cert look.
type endpointReport struct {
	Endpoint string          `json:"endpoint"`
	Status   endpoint.Status `json:"status"`
	Ours     bool            `json:"ours"`
	Serial   string          `json:"serial,omitempty"`
	Issuer   string          `json:"issuer,omitempty"`
	Names    []string        `json:"names,omitempty"`
	NotAfter time.Time       `json:"not_after,omitzero"`
	Problem  string          `json:"problem,omitempty"`
}

func certLook() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use: "look FILE", Short: "Show which certificates the listed TLS endpoints present",
		Long: "FILE has HOST:PORT on each line, optionally followed by a server name; # begins a comment. " +
			"This machine connects to those\n" +
			"endpoints and to the CA, and to nothing else. The exit code is 1 if clients of any endpoint would fail.\n\n" +
			"Clients fail with the statuses unreachable, revoked, expired, not-yet-valid, wrong-name, wrong-purpose (not a certificate\n" +
			"for TLS servers) and incomplete-chain. The status outdated means that a renewed certificate exists but is not installed.\n\n" +
			"For certificates of other CAs, neither the chain nor revocation is checked. STARTTLS is not supported. An endpoint with a\n" +
			"Brainpool key, or with an RSA key below 1,024 bits, is reported as unreachable.",
		Example: "  chancery cert look endpoints.txt",
		RunE: func(c *cobra.Command, args []string) error {
			file, err := command.OneFile(c, args)
			if err != nil {
				return err
			}
			text, err := command.ReadFile(file)
			if err != nil {
				return err
			}

			list, err := endpoint.Parse(text)
			if err != nil {
				return exit.Errorf(exit.Usage, "%s: %w", file, err)
			}
			if len(list) == 0 {
				return exit.Errorf(exit.Usage, "%s lists no endpoint, so nothing was checked; write HOST:PORT on each line", file)
			}
			if err := v.API.KeepConnections(); err != nil {
				return err
			}

			roots, err := v.API.Pool()
			if err != nil {
				return err
			}

			found, err := endpoint.Assess(endpoint.Check(c.Context(), egress.Dial, list), time.Now(), roots,
				func(x *x509.Certificate) (endpoint.Record, error) { return findRecord(c, &v, x) })
			if err := cmp.Or(interrupt.Err(c.Context()), err); err != nil {
				return err
			}

			return printFindings(c, &v, found)
		},
	}

	v.Flags(c)
	return command.Needs(c, rbac.ReadCertificates)
}

// findRecord asks the CA about a certificate. Anyone can copy a serial and a key, so the bytes are compared.
func findRecord(c *cobra.Command, v *client.View, x *x509.Certificate) (r endpoint.Record, err error) {
	if x.SerialNumber.Sign() <= 0 || len(x.SerialNumber.Bytes()) > serial.MaxOctets {
		return r, nil
	}

	number := fmt.Sprintf("0x%x", x.SerialNumber.Bytes())
	page, _, err := v.API.Pages(c.Context(), api.ListCertificates, url.Values{"q": {"serial:" + number}}, "certificates", 1)
	if err != nil {
		return r, err
	}
	if len(page.Value.Certificates) == 0 {
		return r, nil
	}

	known, err := v.API.Get(c.Context(), api.ShowCertificate.For(number))
	if err != nil {
		return r, err
	}

	if known.Certificate == string(certfile.PEM(x.Raw)) {
		r = endpoint.Record{Ours: true, Revoked: known.Revoked != nil, Renewed: known.RenewedBy != nil, Requester: known.Requester}
		for block, rest := pem.Decode([]byte(known.Chain)); block != nil; block, rest = pem.Decode(rest) {
			r.Issuers = append(r.Issuers, block.Bytes)
		}
	}

	return r, nil
}

func printFindings(c *cobra.Command, v *client.View, found []endpoint.Finding) error {
	reports, broken := []endpointReport{}, 0
	for _, f := range found {
		r := endpointReport{Endpoint: f.String(), Status: f.Status, Ours: f.Ours, Names: f.Names(), Problem: f.Problem}
		if f.Status != endpoint.Unreachable {
			x := f.Certificate
			r.Serial, r.Issuer, r.NotAfter = hex.EncodeToString(x.SerialNumber.Bytes()), x.Issuer.String(), x.NotAfter
			if x.SerialNumber.Sign() < 0 {
				r.Serial = "-" + r.Serial
			}
		}

		if f.Status == endpoint.Incomplete {
			r.Problem = "it sends no valid certificate of " + f.Missing.Subject.String() + "; install the certificate with its chain"
		}

		reports = append(reports, r)
		if f.Status.Broken() {
			broken++
		}
	}

	err := v.PrintItem(c, map[string]any{"endpoints": reports}, func(w io.Writer) { endpointTable.Print(w, reports) })
	if err == nil && broken > 0 {
		err = fmt.Errorf("clients of %d of %d endpoints would fail", broken, len(found))
	}

	return err
}

var endpointTable = cmdline.Table[endpointReport]{
	cmdline.Text("ENDPOINT", func(r endpointReport) string { return r.Endpoint }),
	cmdline.Text("STATUS", func(r endpointReport) string { return string(r.Status) }),
	cmdline.Text("OURS", func(r endpointReport) string {
		switch {
		case r.Status == endpoint.Unreachable:
			return ""
		case r.Ours:
			return "yes"
		}
		return "no"
	}),
	cmdline.Time("EXPIRES", "", func(r endpointReport) time.Time { return r.NotAfter }),
	cmdline.Text("PRESENTS", func(r endpointReport) string {
		switch {
		case r.Status == endpoint.Unreachable:
			return r.Problem
		case r.Problem != "":
			return strings.Join(r.Names, " ") + ": " + r.Problem
		}
		return strings.Join(r.Names, " ") + " from " + r.Issuer
	}),
}

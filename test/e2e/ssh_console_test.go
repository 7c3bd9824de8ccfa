package e2e

import (
	"fmt"
	"path"
	"testing"

	"github.com/chromedp/cdproto/webauthn"
	"golang.org/x/crypto/ssh"

	"chancery/sshca/sshapi"
	"chancery/test/kit/browse"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

func TestSSHInTheConsole(t *testing.T) {
	s := newSetupSite(t)
	d := &site.Desk{Browser: site.NewBrowser(t), S: s.Site, Base: site.ConsoleURL(s.Site)}
	d.Authenticator(webauthn.AuthenticatorTransportInternal)
	d.Admitted(d.Line(), site.LinkIn(t, s.Banner))
	d.SignIn(d.Base)
	d.StayConfirmed()

	d.Open("ssh/setup")
	d.Do(browse.Click(`[value="officer:*"]`), site.Enter("#hosts", "net.example"), browse.Click("#draft"), browse.Click("#ask"),
		browse.Until(`/\/[0-9a-f]{16}$/.test(location.pathname)`))
	id := path.Base(d.Script("location.pathname"))
	d.Open("ssh/invite")
	s.Approve(id)
	d.Contains(d.Fetch("approvals/"+id), "ssh setup --ca default")

	d.Do(site.Enter("#names", ownHost), browse.Click("#invite"), browse.Shown("#password"))
	hosts, key, folder := sshAt(s.KMS), newSSHKey(), t.TempDir()
	write(t, folder, "key.pub", ssh.MarshalAuthorizedKey(key.PublicKey()))
	program.Signer(t)
	program.Must(t, nil, "sh", "-c", d.Text("#enrol code")+" "+folder+"/key")
	host := must1(sshapi.ReadCertificate([]byte(s.ReadFile(folder + "/key-cert.pub"))))
	d.Contains(d.Fetch("jump?q="+ownHost), fmt.Sprint(host.Serial))
	d.Contains(d.Fetch(fmt.Sprint("ledger/find?certificate=", host.Serial)), "SSH host (default/default/invitation)")

	d.Open("ssh/invitations")
	d.Do(browse.Click(`#invitations tbody th a`), browse.Click("#revoke"), browse.Shown("#do-act"))
	d.Do(site.Enter("#reason", "sold"), browse.Click("#do-act"), browse.Shown("#revocation"))
	hosts.refused("has been revoked")(hosts.renew(host, key))
	d.Clean()
}

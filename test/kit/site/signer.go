package site

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/test/kit/program"
	"chancery/test/kit/tier"
)

// WithSigner is a production CA with the two users [ServerUser] and [SignerUser]. It has the members alpha and beta and the backup
// token far, and the officers alice and bob.
type WithSigner struct {
	*OnDevices
	Socket     string
	Folder     protocol.SignerFolder
	SignerUser *syscall.Credential
	SignerLog  *program.Output

	// The entries of hsm.members and hsm.backups, and further lines of the configuration, for [WithSigner.Reconfigure].
	HSMs, Backups, More string

	service *SignerService
}

// NewWithSigner prepares the folders, the tokens and the configuration. Nothing is started yet.
func NewWithSigner(t *testing.T) *WithSigner {
	t.Helper()
	tier.Real(t)
	if os.Geteuid() != 0 {
		t.Skip("only root can become another user")
	}

	p := &WithSigner{OnDevices: NewOnDevices(t), SignerUser: credentialOf(t, SignerUser), SignerLog: &program.Output{}}
	p.User = credentialOf(t, ServerUser)
	p.Socket = filepath.Join(p.Dir, "run", "socket")
	p.Folder = protocol.SignerFolder(filepath.Join(p.Dir, "signer"))
	p.Database = "sqlite:" + filepath.Join(p.Dir, "database", "chancery.db")

	// The two users may not be able to reach the checkout, so they get copies of the programs.
	p.install("-d", "-m", "755", p.Dir)
	p.install("-m", "755", program.Chancery, program.HSM(t), p.Dir)
	p.Bin = filepath.Join(p.Dir, filepath.Base(program.Chancery))
	p.install("-d", "-m", "700", "-o", ServerUser, filepath.Join(p.Dir, "database"), filepath.Join(p.Dir, "journal"))
	p.install("-d", "-m", "750", "-o", SignerUser, "-g", fmt.Sprint(p.User.Gid), string(p.Folder), filepath.Dir(p.Socket))

	p.HSMs = p.NewToken("alpha") + p.NewToken("beta")
	p.Backups = p.NewToken("far")
	p.Reconfigure()

	p.service = &SignerService{
		t: t, Program: filepath.Join(p.Dir, "chancery-hsm"), Log: p.SignerLog, config: p.Config, soPINs: p.TokenFile("*", "so-pin"),
	}
	t.Cleanup(p.service.close)
	return p
}

func credentialOf(t testing.TB, name string) *syscall.Credential {
	t.Helper()

	u, err := user.Lookup(name)
	if err != nil {
		t.Fatal(err)
	}
	return &syscall.Credential{Uid: uint32(must1(strconv.Atoi(u.Uid))), Gid: uint32(must1(strconv.Atoi(u.Gid)))}
}

func (p *WithSigner) install(args ...string) {
	p.T.Helper()
	program.Must(p.T, nil, "install", args...)
}

// TokenFile returns the path of a file of a token: pin, so-pin, softhsm2.conf or tokens.
func (p *WithSigner) TokenFile(token, name string) string {
	return filepath.Join(p.Dir, "hsm-"+token, name)
}

// NewToken makes a token that only the signer can reach, with both PINs, and returns its entry in the configuration.
func (p *WithSigner) NewToken(name string) string {
	p.T.Helper()

	dir := p.TokenFile(name, "")
	SoftHSM(p.T, dir, name)
	SecretFile(p.T, dir, "pin", "user-pin")
	SecretFile(p.T, dir, "so-pin", "so-pin")
	program.Must(p.T, nil, "chown", "-R", SignerUser, dir)

	d := Device{
		Module: SoftHSMModule, Token: name, Pin: p.TokenFile(name, "pin"),
		More: "      so_pin: file:" + p.TokenFile(name, "so-pin") + "\n      copied_elsewhere: true\n",
		Env:  []string{"SOFTHSM2_CONF=" + p.TokenFile(name, "softhsm2.conf")},
	}
	return d.HSM(name)
}

// Reconfigure writes the configuration, which belongs to root.
func (p *WithSigner) Reconfigure() {
	p.T.Helper()

	signer := fmt.Sprintf("  signer: %s\n  signer_folder: %s\n", p.Socket, p.Folder)
	p.ConfigureHSMs(p.HSMs + "  backups:\n" + p.Backups + signer + p.More)
	if err := os.Chmod(p.Config, 0o644); err != nil {
		p.T.Fatal(err)
	}
}

// Found creates the CA as root, starts the signer and the server, and gets a certificate.
func (p *WithSigner) Found() {
	p.T.Helper()

	p.Init("--designate", "far")
	p.StartSigner()
	p.Start()
}

// Start starts the server and gets a certificate.
func (p *WithSigner) Start() {
	p.T.Helper()

	p.S = p.Serve()
	p.Write("root.pem", program.Must(p.T, nil, "curl", "-s", "http://"+p.HTTP+"/roots.pem"))
	p.Certificate("started")
}

// StartSigner is [SignerService.Start].
func (p *WithSigner) StartSigner(env ...string) {
	p.T.Helper()
	p.service.Start(env...)
}

// StopSigner is [SignerService.Stop].
func (p *WithSigner) StopSigner(by syscall.Signal) {
	p.T.Helper()
	p.service.Stop(by)
}

// Signer runs a command of chancery-hsm as root, and expects an exit code.
func (p *WithSigner) Signer(want int, command ...string) string {
	p.T.Helper()

	out, code := p.service.try(command...)
	if code != want {
		p.T.Fatalf("chancery-hsm %s: exit code %d, want %d\n%s", command, code, want, out)
	}
	return out
}

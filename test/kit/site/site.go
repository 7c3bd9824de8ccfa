package site

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/tier"
)

// Site is one CA in a folder; its server may be started, killed and started again.
type Site struct {
	T           testing.TB
	Dir         string
	DatabaseURL string // setting "database"
	HTTPS, HTTP string // addresses
	Challenge   int    // port of http-01
	Args        []string
	Env         []string // of the server, besides ours
	OverlayFile string   // laid over DIR/chancery.yaml
	Program     string   // the server; "": [program.Chancery]
	Under       []string // a command that the server is given to, such as a tracer
	OwnGenesis  bool     // the first start creates the CA, and does not copy the template
	Alarms      bool     // the sweeper is to find something
	MayAlarm    string   // text of an alarm that has a cause, but comes only if the test runs long enough
	AuditorArgs []string // for chancery-verify

	WithoutSecret bool // a node on PostgreSQL is not given the database secret

	Cmd      *exec.Cmd
	launched time.Time
	Banner   string
	Log      *program.Output
	Exited   chan error
	Signer   *SignerService // nil: the signer is the server's child

	inProduction bool   // the server is chancery serve
	soPINs       string // the folder to which [Site.SOPINFolder] leads

	clockProgram string        // for the server and commands; "": they have the machine's clock
	ahead        time.Duration // of their clock
	passed       time.Duration // the part of it that timers have seen
}

// New prepares a CA on free ports; nothing is started yet.
func New(t testing.TB) *Site {
	t.Helper()
	return NewOn(t, "")
}

// NewOn is [New] with another database than SQLite in the folder.
func NewOn(t testing.TB, database string) *Site {
	t.Helper()
	tier.Real(t)

	s := &Site{T: t, Dir: filepath.Join(t.TempDir(), "data"), HTTPS: ports.Addr(t), HTTP: ports.Addr(t)}
	s.Challenge = ports.Free(t)
	overlay := filepath.Join(t.TempDir(), "overlay.yaml")
	text := fmt.Sprintf("acme:\n  validation:\n    http_port: %d\n", s.Challenge)
	s.DatabaseURL = "sqlite:" + filepath.Join(s.Dir, "chancery.db")
	if database != "" {
		s.DatabaseURL = database
		text += "database: " + database + "\n"
	}

	if err := os.WriteFile(overlay, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	s.Args, s.OverlayFile = []string{"--config", overlay}, overlay
	t.Cleanup(func() {
		if s.Cmd != nil {
			s.Stop()
		}
		if s.Signer != nil {
			s.Signer.CheckNoRefusal()
			s.Signer.close()
		}

		if s.Log != nil && !s.Alarms {
			for _, alarm := range regexp.MustCompile(`"ALARM: (P\d|surplus|sweep|tables): .*`).FindAllString(s.Log.String(), -1) {
				if s.MayAlarm == "" || !strings.Contains(alarm, s.MayAlarm) {
					t.Errorf("the sweeper raised an alarm without a cause: %s", alarm)
					break
				}
			}
		}

		if t.Failed() && s.Log != nil {
			t.Logf("server log:\n%s", program.Tail(s.Log.String(), 6000))
		}
	})

	return s
}

func (s *Site) Overlay(text string) {
	s.T.Helper()
	p := filepath.Join(s.T.TempDir(), "bad.yaml")
	if err := os.WriteFile(p, []byte(text), 0o600); err != nil {
		s.T.Fatal(err)
	}
	s.Args = []string{"--config", p}
}

// Profiled has the server write a CPU profile to the file that CHANCERY_PROFILE names, if any.
func (s *Site) Profiled() {
	if file := os.Getenv("CHANCERY_PROFILE"); file != "" {
		s.Args = append(s.Args, "--cpuprofile", file)
	}
}

func CopyFile(t testing.TB, from, to string) {
	t.Helper()
	b, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// CopyDatabase copies an SQLite file that nobody writes to. Its write-ahead log, which a killed server leaves, belongs to it.
func CopyDatabase(t testing.TB, from, to string) {
	t.Helper()
	if err := errors.Join(os.RemoveAll(to+"-wal"), os.RemoveAll(to+"-shm")); err != nil {
		t.Fatal(err)
	}
	CopyFile(t, from, to)
	if _, err := os.Stat(from + "-wal"); err == nil {
		CopyFile(t, from+"-wal", to+"-wal")
	}
}

// AnotherNode prepares a second node of the same CA: the same database and tokens, a folder,
// a configuration and journals of its own.
func (s *Site) AnotherNode(name string) *Site {
	s.T.Helper()

	n := NewOn(s.T, s.DatabaseURL)
	config := s.Read("chancery.yaml")
	for _, r := range [][2]string{{"node_id: dev", "node_id: " + name}, {s.HTTPS, n.HTTPS}, {s.HTTP, n.HTTP},
		{port(s.HTTPS), port(n.HTTPS)}, {port(s.HTTP), port(n.HTTP)}, {filepath.Join(s.Dir, "journal"), filepath.Join(n.Dir, "journal")}} {
		config = strings.ReplaceAll(config, r[0], r[1])
	}

	write(s.T, n.Dir, "chancery.yaml", []byte(config))
	write(s.T, n.Dir, "admin.token", []byte(s.Read("admin.token")))
	if err := errors.Join(os.Symlink(filepath.Join(s.Dir, "officers"), filepath.Join(n.Dir, "officers")),
		os.Chmod(filepath.Join(n.Dir, "admin.token"), 0o600)); err != nil {
		s.T.Fatal(err)
	}

	return n
}

func (s *Site) TempFile(name, text string) string {
	s.T.Helper()
	path := filepath.Join(s.T.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.T.Fatal(err)
	}
	return path
}

func (s *Site) Read(elem ...string) string {
	s.T.Helper()
	b, err := os.ReadFile(filepath.Join(append([]string{s.Dir}, elem...)...))
	if err != nil {
		s.T.Fatal(err)
	}
	return string(b)
}

func (s *Site) ReadFile(path string) string {
	s.T.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		s.T.Fatal(err)
	}
	return string(b)
}

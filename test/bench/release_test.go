package bench

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// programs writes so many different Windows programs of 270 KB, from the one that comes with Go.
func programs(b *testing.B, n int) (folder string) {
	goroot := strings.TrimSpace(program.Must(b, nil, "go", "env", "GOROOT"))
	content, err := os.ReadFile(filepath.Join(goroot, "src/debug/pe/testdata/gcc-amd64-mingw-exec"))
	if err != nil {
		b.Fatal(err)
	}

	const inFirstSection = 0x800
	folder = b.TempDir()
	for i := range n {
		binary.LittleEndian.PutUint32(content[inFirstSection:], uint32(i))
		expect.Outcome(b, "writing a program", os.WriteFile(filepath.Join(folder, fmt.Sprintf("p%d.exe", i)), content, 0o600), "")
	}
	return folder
}

var peakMemory = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)

// timed runs a program, and returns its time and its peak of memory in MB. That is read from /proc while it runs, because the figure
// of wait4 begins at the memory of the parent.
func timed(b *testing.B, args ...string) (took time.Duration, peakMB float64) {
	var out bytes.Buffer
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "XDG_CACHE_HOME="+b.TempDir())
	cmd.Stderr = &out

	start := time.Now()
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- cmd.Wait() }()

	for tick := time.Tick(50 * time.Millisecond); ; {
		select {
		case err := <-ended:
			if err != nil {
				b.Fatalf("running %v: %v\n%s", args, err, &out)
			}
			return time.Since(start), peakMB

		case <-tick:
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid)) // it may just have ended
			if found := peakMemory.FindSubmatch(status); found != nil {
				kB, _ := strconv.ParseFloat(string(found[1]), 64)
				peakMB = kB / 1000
			}
		}
	}
}

// BenchmarkSignRelease signs 1,000 programs with timestamps: in one call with a key in the HSMs, and with osslsigncode in a loop with
// a key file. Both keys are RSA-3072, and both get their timestamps from the same server.
func BenchmarkSignRelease(b *testing.B) {
	s := site.New(b)
	s.Overlay("signing:\n  tsa_rate: 1000000\n")
	s.Start()
	s.Decided("key", "create", "release", "--purpose", "code", "--algorithm", "RSA-3072")

	key, cert := s.TempFile("key.pem", ""), s.TempFile("cert.pem", "")
	program.Must(b, nil, "openssl", "req", "-x509", "-newkey", "rsa:3072", "-nodes", "-subj", "/CN=Loop", "-keyout", key, "-out", cert)
	const loop = `for f in "$1"/*.exe; do osslsigncode sign -key "$2" -certs "$3" -ts "$4" -in "$f" -out "$f.signed" || exit; done`

	sign := func(n int) (time.Duration, float64) {
		return timed(b, program.Signer(b), "sign", programs(b, n), "--key", "release", "--timestamp", "--server", s.URL(""),
			"--roots", filepath.Join(s.Dir, "root.pem"), "--token-file", filepath.Join(s.Dir, "admin.token"))
	}

	for b.Loop() {
		_, fewMB := sign(100)
		ours, manyMB := sign(1000)
		theirs, _ := timed(b, "sh", "-c", loop, "sh", programs(b, 1000), key, cert, "http://"+s.HTTP+"/tsa")

		b.ReportMetric(ours.Seconds(), "s")
		b.ReportMetric(ours.Seconds()/theirs.Seconds(), "×osslsigncode")
		b.ReportMetric(fewMB, "MB-for-100")
		b.ReportMetric(manyMB, "MB-for-1000")
	}
}

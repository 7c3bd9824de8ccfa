package e2e

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/api"
	"chancery/test/kit/await"
	"chancery/test/kit/site"
)

// wrongClock is a library that is loaded before the C library. Go asks the vDSO for the time, not the C library; so the
// function there begins with a jump to one that adds the seconds in the file $CLOCK_FILE.
const wrongClock = `
#include <elf.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static volatile int64_t *ahead;

static int shifted(clockid_t clock, struct timespec *t)
{
	long r;
	__asm__ volatile("syscall" : "=a"(r) : "a"(SYS_clock_gettime), "D"(clock), "S"(t) : "rcx", "r11", "memory");
	if (clock == CLOCK_REALTIME)
		t->tv_sec += *ahead;
	return (int)r;
}

__attribute__((constructor)) static void begin(void)
{
	const char *file = getenv("CLOCK_FILE");
	char *image = (char *)getauxval(AT_SYSINFO_EHDR);
	int fd = file ? open(file, O_RDONLY) : -1;
	if (fd < 0 || image == NULL)
		return;
	ahead = mmap(NULL, 8, PROT_READ, MAP_SHARED, fd, 0);
	close(fd);
	Elf64_Ehdr *head = (Elf64_Ehdr *)image;
	Elf64_Shdr *part = (Elf64_Shdr *)(image + head->e_shoff);
	for (int i = 0; i < head->e_shnum; i++) {
		if (part[i].sh_type != SHT_DYNSYM)
			continue;
		Elf64_Sym *one = (Elf64_Sym *)(image + part[i].sh_offset), *end = one + part[i].sh_size / sizeof *one;
		const char *names = image + part[part[i].sh_link].sh_offset;
		for (; one < end; one++) {
			if (strcmp(names + one->st_name, "__vdso_clock_gettime") != 0)
				continue;
			unsigned char jump[12] = {0x48, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xe0}; // movabs rax; jmp rax
			void *to = (void *)shifted;
			memcpy(jump + 2, &to, 8);
			char *at = image + one->st_value, *page = (char *)((uintptr_t)at & ~4095UL);
			if (mprotect(page, 8192, PROT_READ | PROT_WRITE | PROT_EXEC) == 0)
				memcpy(at, jump, sizeof jump);
		}
	}
}
`

// The clock is an hour or a year ahead, or behind, while something is revoked, and is set right again: the CRL takes its time
// again with all revocations on it, certificates are issued, even after another start, and the ledger verifies.
func TestClockSetRight(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("the jump is written for amd64")
	}

	t.Parallel()

	file := filepath.Join(t.TempDir(), "seconds")
	set := func(off time.Duration) {
		t.Helper()
		f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY, 0o600)
		if err == nil {
			_, err = f.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(int64(off/time.Second))), 0) // in place, as it is mapped
		}
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
	}

	set(0)
	s := site.New(t)
	s.Alarms = true
	library := preloaded(t, wrongClock)
	s.Env = []string{"LD_PRELOAD=" + library, "CLOCK_FILE=" + file}

	// The signer's workers share the machine's clock, but not the server's environment.
	members := "hsm:\n  members:\n"
	for _, name := range []string{"alpha", "beta"} {
		members += fmt.Sprintf("    - {name: %s, module: %s, token: chancery-dev-%[1]s,\n"+
			"       pin: 'file:%[3]s/pin', so_pin: 'file:%[3]s/so-pin',\n"+
			"       env: {SOFTHSM2_CONF: %[3]s/softhsm2.conf, LD_PRELOAD: %[4]s, CLOCK_FILE: %[5]s}}\n",
			name, site.SoftHSMModule, filepath.Join(s.Dir, "hsm", name), library, file)
	}
	s.Overlay(members)
	s.Start()
	token := s.Token()

	// whatever the clock of the server makes of its certificate
	whenever := &http.Client{Timeout: await.Patience, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	const year = 365 * 24 * time.Hour
	var revoked []string
	for _, off := range []time.Duration{time.Hour, -time.Hour, year, -year} {
		c, err := s.Issue(whenever, token, "host.example.org")
		if err != nil {
			t.Fatalf("before %v: %v", off, err)
		}

		set(off)
		if status, err := s.API(whenever, token, "POST", "/api/v1/certificates/"+c.Serial+"/revoke",
			map[string]string{"reason": "superseded"}, nil); status/100 != 2 {
			t.Fatalf("revoking with a clock that is %v off: %d %v", off, status, err)
		}

		revoked = append(revoked, c.Serial)
		if off == -year {
			// The signer takes a CRL of the true time for one that is a year ahead, and refuses it.
			await.Until(t, "status says that no CRL is signed", func() bool {
				var status api.Status
				_, err := s.API(whenever, token, "GET", "/api/v1/status", nil, &status)
				return err == nil && slices.ContainsFunc(status.Findings, func(f api.Finding) bool {
					return f.Check == "crl-old" && f.Subject == "issuing.crl" && strings.Contains(f.Text, "signing limit")
				})
			})
		} else {
			s.AwaitRevoked(c.Serial)
		}
		if l := s.CRL("issuing"); off > 0 && l.ThisUpdate.Before(time.Now()) {
			t.Fatalf("the clock is %v ahead, and the CRL is of %v", off, l.ThisUpdate)
		}

		set(0)
		await.Until(t, "the CRL is of now", func() bool {
			l := s.CRL("issuing")
			return !l.ThisUpdate.After(time.Now()) && l.NextUpdate.After(time.Now())
		})
		if off == year { // the next start finds a ledger that is ahead
			s.Stop()
			s.Start()
		}

		client := s.Client()
		await.Until(t, "clients reach the server, and it is ready", func() bool { // its own certificate, too
			resp, err := client.Get(s.URL("/readyz"))
			if err != nil {
				return false
			}
			resp.Body.Close()
			return resp.StatusCode == http.StatusOK
		})

		for _, serial := range revoked {
			s.AwaitRevoked(serial)
		}
		if _, err := s.Issue(client, token, "after.example.org"); err != nil {
			t.Errorf("after %v: %v", off, err)
		}
	}

	s.Settled()
}

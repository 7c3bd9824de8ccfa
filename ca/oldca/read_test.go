package oldca_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/ca/oldca"
	"chancery/test/kit/expect"
)

var ends = time.Date(2031, 2, 3, 4, 5, 6, 0, time.UTC)

// made returns a certificate with serial 0x1001, and a CRL with serials 0x1001 and 0x1002.
func made(t testing.TB) (cert, crl []byte) {
	t.Helper()

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(0x1001), Subject: pkix.Name{CommonName: "Old"}, NotBefore: ends.AddDate(-1, 0, 0), NotAfter: ends,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCRLSign,
	}
	if cert, err = x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key); err != nil {
		t.Fatal(err)
	}

	c, err := x509.ParseCertificate(cert)
	if err != nil {
		t.Fatal(err)
	}

	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	crl, err = x509.CreateRevocationList(rand.Reader,
		&x509.RevocationList{Number: big.NewInt(1), ThisUpdate: at, NextUpdate: at.AddDate(0, 1, 0),
			RevokedCertificateEntries: []x509.RevocationListEntry{
				{SerialNumber: big.NewInt(0x1001), RevocationTime: at, ReasonCode: 4},
				{SerialNumber: big.NewInt(0x1002), RevocationTime: at},
			}}, c, key)
	if err != nil {
		t.Fatal(err)
	}

	return cert, crl
}

// said writes what was read in words.
func said(t *testing.T, kind, path string) string {
	t.Helper()

	var b strings.Builder
	err := oldca.Read(kind, path, func(c *oldca.Certificate, m *oldca.Mistake) error {
		if m != nil {
			fmt.Fprintf(&b, "%s: mistake\n", m.Where)
			return nil
		}

		fmt.Fprintf(&b, "%s: %x", c.Where, c.Serial)
		if c.DER != nil {
			b.WriteString(" whole")
		}
		if !c.NotAfter.IsZero() {
			b.WriteString(" to " + c.NotAfter.Format("2006"))
		}
		if !c.RevokedAt.IsZero() {
			fmt.Fprintf(&b, " revoked %s for %d", c.RevokedAt.Format("2006-01-02"), c.Reason)
		}

		b.WriteString("\n")
		return nil
	})
	if err != nil {
		t.Errorf("reading records of the kind %s: %v", kind, err)
	}

	return b.String()
}

func TestRead(t *testing.T) {
	cert, crl := made(t)
	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
	b64 := base64.StdEncoding.EncodeToString(cert)
	inJSON := strings.ReplaceAll(text, "\n", `\n`)
	for _, tc := range []struct {
		name, kind string
		files      map[string]string // the first name is read, "" reads the folder
		read, want string
	}{
		{"folder", oldca.PEM, map[string]string{
			"a.pem": text, "b/old.crl": string(crl), "c.key": "secret", "d.crt": "x", ".hidden.pem": "x",
		}, "",
			"in/a.pem: 1001 whole to 2031\nin/b/old.crl: 1001 revoked 2026-01-02 for 4\nin/b/old.crl: 1002 revoked 2026-01-02 for 0\n" +
				"in/d.crt: mistake\n"},
		{"csv", oldca.CSV, map[string]string{
			"x.csv": "reason,Serial,not_after,revoked_at\nkeyCompromise,0x10:02,2031-01-01T00:00:00Z,2026-01-02T00:00:00Z\n,zz,,\n" +
				"1,2\n,1003,2031-01-01,\n",
		}, "x.csv",
			"x.csv:2: 1002 to 2031 revoked 2026-01-02 for 1\nx.csv:3: mistake\nx.csv:4: mistake\nx.csv:5: 1003 to 2031\n"},
		{"openssl", oldca.OpenSSL, map[string]string{
			"index.txt": "V\t310203040506Z\t\t1001\tunknown\t/CN=a\nR\t20510101000000Z\t260102000000Z,superseded\t1002\tunknown\t/CN=b\n" +
				"X\t\t\t\t\t\nR\t310203040506Z\t260102000000Z,keyTime,20260101000000Z\t1003\tunknown\t/CN=c\n", "newcerts/1001.pem": text,
		}, "",
			"index.txt:1: 1001 whole to 2031\nindex.txt:2: 1002 to 2051 revoked 2026-01-02 for 4\nindex.txt:3: mistake\n" +
				"index.txt:4: 1003 to 2031 revoked 2026-01-02 for 1\n"},
		{"cfssl", oldca.CFSSL, map[string]string{
			"x.json": `[{"serial_number":"4097","status":"revoked","reason":4,"expiry":"2031-02-03 ` +
				`04:05:06+00:00","revoked_at":"2026-01-02 00:00:00+00:00","pem":"` + inJSON + `"},
			{"serial_number":"4098","status":"good","expiry":"2031-02-03 04:05:06+00:00","revoked_at":"0001-01-01 00:00:00+00:00"}]`,
		}, "x.json",
			"x.json, record 1: 1001 whole to 2031 revoked 2026-01-02 for 4\nx.json, record 2: 1002 to 2031\n"},
		{"step-ca", oldca.StepCA, map[string]string{
			"x.json": `{"certificate":"` + b64 + `"}` + "\n" +
				`{"Serial":"4098","ReasonCode":1,"Reason":"lost","RevokedAt":"2026-01-02T00:00:00Z","ExpiresAt":"2031-01-01T00:00:00Z"}`,
		}, "x.json",
			"x.json, record 1: 1001 whole to 2031\nx.json, record 2: 1002 to 2031 revoked 2026-01-02 for 1\n"},
		{"ejbca", oldca.EJBCA, map[string]string{
			"x.tsv": "base64Cert\tserialNumber\tstatus\texpireDate\trevocationDate\trevocationReason\n" + b64 +
				"\t4097\t20\t1927857906000\t-1\t-1\nNULL\t4098\t40\t1927857906000\t1767312000000\t5\n" +
				"NULL\t4099\t20\t1927857906000\t1767312000000\t8\nNULL\t4100\t60\t1927857906000\t1767312000000\t4\n",
		}, "x.tsv",
			"x.tsv:2: 1001 whole to 2031\nx.tsv:3: 1002 to 2031 revoked 2026-01-02 for 5\nx.tsv:4: 1003 to 2031\n" +
				"x.tsv:5: 1004 to 2031 revoked 2026-01-02 for 4\n"},
		{"ejbca-dump", oldca.EJBCA, map[string]string{
			"x.sql": "--\n-- PostgreSQL database dump\n--\nSET x = 1;\nCOPY public.base64certdata (fingerprint, base64cert, " +
				"rowversion) FROM stdin;\nb004\t" + b64[:64] + `\n` + b64[64:] + "\t0\n\\.\n\n" +
				"COPY public.certificatedata (fingerprint, base64cert, cafingerprint, expiredate, revocationdate, revocationreason, " +
				"serialnumber, status) FROM stdin;\n" +
				"b004\t\\N\taa\t1927857906000\t-1\t-1\t4097\t20\nb005\t\\N\taa\t1927857906000\t1767312000000\t1\t4098\t40\nshort\n\\.\n" +
				"COPY public.userdata (x) FROM stdin;\n1\n\\.\n",
		}, "x.sql",
			"x.sql:6: 1001 whole to 2031\nx.sql:10: 1001 to 2031\nx.sql:11: 1002 to 2031 revoked 2026-01-02 for 1\nx.sql:12: mistake\n"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "in")
			for name, text := range tc.files {
				path := filepath.Join(dir, name)
				if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}

			if got := said(t, tc.kind, filepath.Join(dir, tc.read)); got != tc.want {
				t.Errorf("read\n%swant\n%s", got, tc.want)
			}
		})
	}

	expect.Error(t, "Read of an unknown kind", oldca.Read("word", t.TempDir(), nil), `records of kind "word" are not known`)
}

// What people and other CAs write into tables is read as it was meant, or refused with the reason: a revocation that is
// skipped makes a certificate good again.
func TestReadTables(t *testing.T) {
	cert, _ := made(t)
	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
	const dec = "211339712345678901234567890123456789012" // 0x9efe8c4ca47f56bbf05e120b90a03a14
	want := func(serial, end, at string, reason int) string {
		return fmt.Sprintf("%s to %s revoked %s for %d", serial, end, at, reason)
	}
	one := want("1002", "2031", "2026-12-01", 4)
	undated := want("1002", "2031", time.Now().UTC().Add(-time.Hour).Format("2006-01-02"), 4)

	wide := func(s string) string {
		b := []byte{0xff, 0xfe}
		for _, r := range s {
			b = append(b, byte(r), 0)
		}
		return string(b)
	}

	for what, c := range map[string]struct{ in, want string }{
		"as documented":        {"serial,not_after,revoked_at,reason\n0x1002,2031-01-01,2026-12-01,superseded\n", one},
		"headings with blanks": {"Serial Number,Not After,Revoked At,Reason Code\n10:02,2031-01-01,2026-12-01,4\n", one},
		"Vault":                {"serial_number,expiration,revocation_time,reason\n10:02,1924992000,1796083200,superseded\n", one},
		"milliseconds":         {"serial,expires,revocation-date,reason\n1002,1924992000000,1796083200000,4\n", one},
		"digits":               {"serial,valid to,revoked,reason\n1002,20310101,20261201120000,4\n", one},
		"Excel's days":         {"serial,not after,revoked on,reason\n1002,47849,46357.5,4\n", one},
		"German Excel": {"Seriennummer;Gültig bis;Widerrufen am;Grund;Reason\r\n1002;31.01.2031;1.12.2026;x;superseded\r\n",
			one},
		"an offset":       {"serial,not_after,revoked_at,reason\n1002,2031-01-01,2026-12-02 08:00:00 +0900,4\n", one},
		"Japanese Excel":  {"serial,not_after,revoked_at,reason\n1002,2031年1月1日,2026年12月1日 10:00,4\n", one},
		"Java":            {"serial,not_after,revoked_at,reason\n1002,2031-01-01,\"Dec 1, 2026, 10:00:00 AM\",4\n", one},
		"the month first": {"serial,not_after,revoked_at,reason\n1002,01/31/2031,12/01/2026 11:59 PM,4\n", one},
		"the day first":   {"serial,not_after,revoked_at,reason\n1002,31/01/2031,01/12/2026,4\n", one},
		"titles above": {"Certificates of the old CA,,,\n,,,\nSerial,Not after,Revoked,Reason,\n" +
			"1002,2031-01-01,2026-12-01 08:00,Superseded,\n,,,,\n", one},
		"UTF-16 and tabs": {wide("Serial\tNot after\tRevoked at\tReason\r\n1002\t2031-01-01\t2026-12-01\tsuperseded\r\n"), one},
		"certutil": {"\"Serial Number\",\"Certificate Expiration Date\",\"Request Disposition\",\"Revocation " +
			"Date\",\"Revocation Reason\"\n\"1002\",\"1/31/2031 11:04 AM\",\"21 -- Revoked\",\"12/1/2026 11:04 AM\",\"0x4 (4) -- Reason: " +
			"Superseded\"\n", one},
		"Dogtag": {"serial,status,not_valid_after,revoked_on,revocation_reason\n" +
			"0x1002,REVOKED_EXPIRED,2031-01-01,2026-12-01,Superseded\n", one},
		"decimal serials": {"serial,not_after,revoked_at,reason\n" + dec + ",2031-01-01,2026-12-01,superseded\n",
			want("9efe8c4ca47f56bbf05e120b90a03a14", "2031", "2026-12-01", 4)},
		"a column that says so": {"serial_decimal,not_after,revoked_at,reason\n4098,2031-01-01,2026-12-01,superseded\n", one},
		"revoked without a date": {"serial,not_after,status\n1002,2031-01-01,revoked\n",
			want("1002", "2031", time.Now().UTC().Add(-time.Hour).Format("2006-01-02"), 0)},
		"revoked: yes, on hold": {"serial,not_after,revoked,status,revocation date\n1002,2031-01-01,,on hold,2026-12-01\n",
			want("1002", "2031", "2026-12-01", 6)},
		"good": {"serial,not_after,status,revoked_at\n1002,2031-01-01,valid,EMPTY\n", "1002 to 2031"},
		"JSON with true": {`{"Serial": "1002", "Revoked": true, "Revocation Date": "2026-12-01T00:00:00Z", ` +
			`"Valid until": "2031-01-01", "reason": 4}`, one},
		"whole, with a wrong date":     {"pem,revoked at\n\"" + text + "\",2026-12-01\n", "1001 whole to 2031 revoked 2026-12-01 for 0"},
		"a second status says revoked": {"serial,not_after,status,is_revoked,reason\n1002,2031-01-01,Issued,true,4\n", undated},
		"expired and revoked":          {"serial,not_after,status,revocation status,reason\n1002,2031-01-01,expired,revoked,4\n", undated},
		"not revoked, but suspended": {"serial,not_after,revoked,status\n1002,2031-01-01,no,suspended\n",
			strings.TrimSuffix(undated, "4") + "6"},
		"the state of the subject": {"serial,not_after,status,state\n1002,2031-01-01,good,Bavaria\n", "1002 to 2031"},

		"a second status that is unknown": {"serial,not_after,status,revocation status\n1002,2031-01-01,good,done\n", `status "done"`},
		"an unknown column": {"serial,not_after,date of revocation event\n1002,2031-01-01,2026-12-01\n",
			`column "date of revocation event"`},
		"only who revoked it":               {"serial,not_after,revoked by\n1002,2031-01-01,admin\n", `"admin" revoked it`},
		"a reason without a date":           {"serial,not_after,reason\n1002,2031-01-01,superseded\n", "neither its date nor"},
		"good and revoked":                  {"serial,not_after,status,revoked_at\n1002,2031-01-01,good,2026-12-01\n", "status is good"},
		"an unknown status":                 {"serial,not_after,status\n1002,2031-01-01,gone\n", `status "gone"`},
		"a number that is no time":          {"serial,not_after,revoked_at\n1002,2031-01-01,1234567\n", "is not a time"},
		"day and month that cannot be told": {"serial,not_after,revoked_at\n1002,03/03/2031,01/12/2026\n", "day or the month first"},
		"day and month in both orders":      {"serial,not_after,revoked_at\n1002,31/01/2031,12/31/2026\n", "some the month"},
		"one decimal serial of a short kind": {"serial,not_after,revoked_at\n9223372036854775807,2031-01-01,2026-12-01\n",
			"serial_decimal or serial_hex"},
		"a rounded serial": {"serial,not_after,revoked_at\n\"2,11E+38\",2031-01-01,2026-12-01\n",
			"spreadsheet has rounded"},
		"no heading": {"V\t310203040506Z\t\t1001\tunknown\t/CN=a\n", "no row names the columns"},
	} {
		path := filepath.Join(t.TempDir(), "x")
		if err := os.WriteFile(path, []byte(c.in), 0o600); err != nil {
			t.Fatal(err)
		}

		got, n := "", 0
		err := oldca.Read(oldca.CSV, path, func(c *oldca.Certificate, m *oldca.Mistake) error {
			if n++; m != nil {
				return m
			}

			got = fmt.Sprintf("%x", c.Serial)
			if c.DER != nil {
				got += " whole"
			}
			got += " to " + c.NotAfter.Format("2006")
			if !c.RevokedAt.IsZero() {
				got += fmt.Sprintf(" revoked %s for %d", c.RevokedAt.Format("2006-01-02"), c.Reason)
			}

			return nil
		})
		if err != nil {
			got = err.Error()
		}
		if n > 1 || err == nil && got != c.want || err != nil && !strings.Contains(got, c.want) {
			t.Errorf("%s: %d records, %s; want %s", what, n, got, c.want)
		}
	}
}

// A serial whose base is only assumed is marked, so that the command can say so.
func TestSerialsThatMayBeDecimal(t *testing.T) {
	for text, want := range map[string]int{
		"serial\n4097\n4098\n": 2, "serial\n4097\n40a8\n": 0, "serial_hex\n4097\n": 0, "serial_decimal\n4097\n": 0,
	} {
		path := filepath.Join(t.TempDir(), "x")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}

		got := 0
		err := oldca.Read(oldca.CSV, path, func(c *oldca.Certificate, m *oldca.Mistake) error {
			if m != nil {
				return m
			}
			if c.MayBeDecimal {
				got++
			}
			return nil
		})
		if err != nil || got != want {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
}

// Each certificate of a file is read, or named by its line.
func TestReadFiles(t *testing.T) {
	cert, _ := made(t)
	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
	bad := string(pem.EncodeToMemory(&pem.Block{
		Type: "CERTIFICATE", Bytes: []byte(strings.Replace(string(cert), "\x02\x02\x10\x01", "\x02\x02\xf0\x01", 1)),
	}))
	odd := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte(strings.ReplaceAll(string(cert), "Old", "O_d"))}))
	path := filepath.Join(t.TempDir(), "all.pem")
	if err := os.WriteFile(path, []byte("\ufeff"+strings.TrimSpace(text)+odd+bad), 0o600); err != nil {
		t.Fatal(err)
	}

	var got []string
	err := oldca.Read(oldca.PEM, path, func(c *oldca.Certificate, m *oldca.Mistake) error {
		if m != nil {
			got = append(got, m.Error())
		} else {
			got = append(got, fmt.Sprintf("%x", c.Serial))
		}
		return nil
	})
	if err != nil || len(got) != 3 {
		t.Fatalf("Read yields %q, %v; want three records", got, err)
	}
	expect.Equal(t, "the serials that can be read", got[:2], []string{"1001", "1001"})
	if !strings.Contains(got[2], "line ") || !strings.Contains(got[2], "serial -fff") {
		t.Errorf("the third record is %q, want a mistake that names its line and the serial -fff", got[2])
	}
}

// What a real step-ca wrote is read: two certificates, and that the second is revoked.
func TestReadStepCA(t *testing.T) {
	var whole []*x509.Certificate
	var revoked *oldca.Certificate
	err := oldca.Read(oldca.StepCA, "testdata/step-ca.json", func(c *oldca.Certificate, m *oldca.Mistake) error {
		if m != nil {
			return m
		}
		if c.DER == nil {
			revoked = c
			return nil
		}

		cert, err := x509.ParseCertificate(c.DER)
		whole = append(whole, cert)
		return err
	})
	if err != nil || len(whole) != 2 || revoked == nil {
		t.Fatalf("%d certificates, revoked %+v, %v", len(whole), revoked, err)
	}

	gone := whole[1]
	if gone.DNSNames[0] != "gone.corp.example" || gone.SerialNumber.Cmp(new(big.Int).SetBytes(revoked.Serial)) != 0 ||
		revoked.Reason != 4 || !revoked.NotAfter.Equal(gone.NotAfter) || revoked.RevokedAt.Before(gone.NotBefore) ||
		revoked.RevokedAt.After(gone.NotAfter) {
		t.Errorf("%v of %x is revoked as %+v", gone.DNSNames, gone.SerialNumber, revoked)
	}
}

// Whatever a file holds, each record is a certificate with a valid serial, or a mistake.
func FuzzRead(f *testing.F) {
	cert, crl := made(f)
	f.Add(0, cert)
	f.Add(0, crl)
	f.Add(0, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
	f.Add(1, []byte("serial,not_after\n01,2031-01-01\n"))
	f.Add(2, []byte("V\t310203040506Z\t\t1001\tunknown\t/CN=a\n"))
	f.Add(3, []byte(`[{"serial_number":"4098","status":"good"}]`))
	f.Add(4, []byte(`{"Serial":"4098","RevokedAt":"2026-01-02T00:00:00Z"}{}`))
	f.Add(5, []byte("serialNumber\tstatus\n4098\t40\n"))
	f.Add(5, []byte("COPY public.certificatedata (serialnumber, status) FROM stdin;\n4098\t40\n\\\\.\n"))

	kinds := oldca.Kinds()
	path := filepath.Join(f.TempDir(), "x.pem")
	f.Fuzz(func(t *testing.T, kind int, text []byte) {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}

		// an unreadable whole is an error
		_ = oldca.Read(kinds[uint(kind)%uint(len(kinds))], path, func(c *oldca.Certificate, m *oldca.Mistake) error {
			switch {
			case (c == nil) == (m == nil):
				t.Error("neither a certificate nor a mistake, or both")
			case c != nil && (c.Where == "" || c.DER == nil && len(c.Serial) == 0 ||
				len(c.Serial) > 0 && (len(c.Serial) > 20 && c.DER == nil || c.Serial[0] == 0)):
				t.Errorf("Read yields %+v, want its place, and a certificate or a serial of 1 to 20 bytes without a leading zero", c)
			}
			return nil
		})
	})
}

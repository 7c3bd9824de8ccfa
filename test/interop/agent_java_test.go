package interop

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"chancery/hsmstore/hsmapi"
	"chancery/test/kit/repo"
)

// briefJVM spares a short run the time of the optimizing compiler.
const briefJVM = "-XX:TieredStopAtLevel=1"

// addSigningKey generates the key program, and writes its certificate and a token that may use it too.
func addSigningKey(f *knownFamily) {
	f.server.Generate("program", "digest", "P-256")
	var key hsmapi.Key
	f.server.Check(json.Unmarshal([]byte(f.Command(0, "key", "show", "program", "--json")), &key))
	f.openssl(key.PublicKey, "pkey", "-pubin", "-inform", "DER", "-out", "program.pub")
	f.openssl(nil, "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", "issuer.key")
	f.openssl(nil, "x509", "-new", "-subj", "/CN=program", "-key", "issuer.key", "-force_pubkey", "program.pub", "-out", "program.pem")
	f.Do(strings.ReplaceAll(f.block("java-token"), "\n", " --dir "+f.server.Dir+"\n"))
}

// secretKeysOfJava follows docs/signing/pkcs11.md#java with Debian's Java or the foreign one, as far as the module goes.
func secretKeysOfJava(f *knownFamily, java string) {
	if java == "foreign" {
		bin := repo.Path("bin", "foreign-java", "bin")
		if _, err := os.Stat(bin); err != nil {
			f.T.Skipf("a newer Java is missing (%v); make bin/foreign-java", err)
		}
		f.Env = append(slices.Clip(f.Env), "PATH="+bin+":"+os.Getenv("PATH"))
	}
	orders := f.nextKey("orders", "aes")
	receipts := f.nextKey("receipts", "hmac")
	listed := f.do(f.block("java-config") + f.block("java-keytool"))
	for _, entry := range []string{"orders, SecretKeyEntry", "receipts, SecretKeyEntry", "program, PrivateKeyEntry"} {
		if !strings.Contains(listed, entry) {
			f.T.Errorf("keytool does not list %q:\n%s", entry, listed)
		}
	}

	ciphers := ""
	passesGCM := f.passesAES && java == "foreign"
	if f.passesAES {
		ciphers = "cbc"
		javaProgram(f, orders, receipts)
		javaProgramWithParts(f, orders, passesGCM)
	}
	if passesGCM {
		ciphers = "cbc gcm"
	}
	f.do(fmt.Sprintf("java %s -cp %s Compare %x %x %s", briefJVM, f.setupDir, orders, receipts, ciphers))
	javaSigned(f, f.file("compare.sig"))

	store := regexp.MustCompile("(?m)^STORE=.*\n").FindString(f.block("java-keytool"))
	f.do(store + "keytool $STORE -delete -alias orders")
	f.do(withTool + "--delete-object --type secrkey --label receipts")
	if out := f.do(withTool + "--list-objects --type secrkey"); strings.Contains(out, "label:") {
		f.T.Errorf("keys are left:\n%s", out)
	}
}

// printedHex returns the value that the page's program prints after a name.
func printedHex(f *knownFamily, out, name string) []byte {
	f.T.Helper()
	line := regexp.MustCompile("(?m)^" + name + " +([0-9a-f]+)$").FindStringSubmatch(out)
	if line == nil {
		f.T.Fatalf("the program prints no %s:\n%s", name, out)
	}
	return must1(hex.DecodeString(line[1]))
}

// javaOrder is what the page's program encrypts and signs.
const javaOrder = "12 pencils"

func javaProgram(f *knownFamily, orders, receipts []byte) {
	write(f.T, f.Dir, "Orders.java", []byte(f.block("java-program")))
	out := f.do(f.block("java-run"))
	shown := strings.ReplaceAll(regexp.QuoteMeta(f.block("java-output")), "…", ".+")
	if !regexp.MustCompile("^" + shown + "$").MatchString(out) {
		f.T.Errorf("the program prints something else than the page:\n%s", out)
	}

	iv := printedHex(f, out, "iv")
	ciphertext := printedHex(f, out, "ciphertext")
	f.equal("the ciphertext", ciphertext, f.cbc(orders, iv, []byte(javaOrder)))
	f.equal("the HMAC", printedHex(f, out, "hmac"), f.hmac("SHA256", receipts, slices.Concat(iv, ciphertext)))
	f.checkUses("orders", map[string]int{"aes-encrypt": 1, "aes-decrypt": 1})
	f.checkUses("receipts", map[string]int{"hmac": 1})
}

// javaProgramWithParts adds the page's further parts to the end of main.
func javaProgramWithParts(f *knownFamily, orders []byte, withGCM bool) {
	const end = "    }\n}\n"
	source := strings.TrimSuffix(f.block("java-program"), end) + f.block("java-generate") + f.block("java-sign")
	if withGCM {
		source += f.block("java-gcm")
	}

	write(f.T, f.Dir, "Orders.java", []byte(source+end))
	out := f.do(f.block("java-run"))
	javaSigned(f, printedHex(f, out, "signature"))
	f.checkUses("invoices", map[string]int{})

	f.do(withTool + "--delete-object --type secrkey --label invoices")
	if withGCM { // the openssl command has no GCM
		got := printedHex(f, out, "gcm")
		gcm := must1(cipher.NewGCM(must1(aes.NewCipher(orders))))
		f.equal("GCM", got[12:], gcm.Seal(nil, got[:12], []byte(javaOrder), []byte("customer 42")))
	}
}

// javaSigned has openssl verify a signature of the order.
func javaSigned(f *knownFamily, signature []byte) {
	f.T.Helper()
	write(f.T, f.Dir, "order.sig", signature)
	f.openssl([]byte(javaOrder), "dgst", "-sha256", "-verify", filepath.Join(f.setupDir, "program.pub"), "-signature", "order.sig")
}

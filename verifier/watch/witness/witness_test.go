package witness

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	formatsnote "github.com/transparency-dev/formats/note"
	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/litewitness"
	"chancery/test/kit/tier"
	"chancery/verifier/watch/store"
)

const origin = "ca.example/ledger/0123456789abcdef"

// logKey signs checkpoints with Ed25519.
type logKey struct {
	signer   note.Signer
	verifier string
	spki     []byte
}

func newLogKey(t testing.TB, name, seed string) logKey {
	bytes := sha256.Sum256([]byte(seed))
	private, public, err := note.GenerateKey(strings.NewReader(string(bytes[:])), name)
	expect.ErrorIs(t, "generating a key", err, nil)
	signer, err := note.NewSigner(private)
	expect.ErrorIs(t, "reading the key", err, nil)
	spki, err := x509.MarshalPKIXPublicKey(ed25519.NewKeyFromSeed(bytes[:]).Public())
	expect.ErrorIs(t, "encoding the key", err, nil)
	return logKey{signer: signer, verifier: public, spki: spki}
}

// history is the stored hashes of a tree.
type history []tlog.Hash

// newHistory returns a tree of 20 entries, of which the first 5 are the same for all branches.
func newHistory(t testing.TB, branch string) (h history) {
	for i := range int64(20) {
		entry := fmt.Sprint(i)
		if i >= 5 {
			entry += branch
		}
		hashes, err := tlog.StoredHashes(i, []byte(entry), h)
		expect.ErrorIs(t, "hashing an entry", err, nil)
		h = append(h, hashes...)
	}
	return h
}

func (h history) ReadHashes(indexes []int64) (hashes []tlog.Hash, _ error) {
	for _, i := range indexes {
		hashes = append(hashes, h[i])
	}
	return hashes, nil
}

func (h history) checkpoint(t testing.TB, size int64, keys ...logKey) string {
	root, err := tlog.TreeHash(size, h)
	expect.ErrorIs(t, "hashing the tree", err, nil)

	var signers []note.Signer
	for _, k := range keys {
		signers = append(signers, k.signer)
	}
	signed, err := note.Sign(&note.Note{Text: fmt.Sprintf("%s\n%d\n%s\n", signers[0].Name(), size, root)}, signers...)
	expect.ErrorIs(t, "signing", err, nil)
	return string(signed)
}

func (h history) proof(t testing.TB, old, size int64) (lines string) {
	if old == 0 {
		return ""
	}
	proof, err := tlog.ProveTree(size, old, h)
	expect.ErrorIs(t, "proving", err, nil)
	for _, hash := range proof {
		lines += hash.String() + "\n"
	}
	return lines
}

func (h history) request(t testing.TB, old, size int64, keys ...logKey) string {
	return fmt.Sprintf("old %d\n%s\n%s", old, h.proof(t, old, size), h.checkpoint(t, size, keys...))
}

func openFolder(t testing.TB) *store.Folder {
	folder, err := store.Open(t.TempDir())
	expect.ErrorIs(t, "opening the folder", err, nil)
	t.Cleanup(func() { folder.Close() })
	return folder
}

func serve(t testing.TB, folder *store.Folder, key logKey) (w *Witness, url string) {
	w, err := Open(folder, "witness.example", func(err error) { t.Log(err) })
	expect.ErrorIs(t, "Open", err, nil)
	expect.ErrorIs(t, "Trust", w.Trust(origin, [][]byte{key.spki}), nil)

	server := httptest.NewServer(w.Handler())
	t.Cleanup(server.Close)
	return w, server.URL
}

func post(t testing.TB, url, body string) (status int, contentType, text string) {
	response, err := await.Client.Post(url+"/add-checkpoint", "text/plain", strings.NewReader(body))
	if err != nil {
		t.Errorf("add-checkpoint: %v", err)
		return 0, "", ""
	}
	defer response.Body.Close()

	answer, _ := io.ReadAll(response.Body)
	return response.StatusCode, response.Header.Get("Content-Type"), string(answer)
}

// converse sends the cases of C2SP tlog-witness to a witness that knows the key, and has cosigned nothing.
func converse(t *testing.T, url, witnessKey string, key logKey) {
	h, fork := newHistory(t, "a"), newHistory(t, "b")
	stranger := newLogKey(t, origin, "stranger")
	verifier, err := formatsnote.NewVerifierForCosignatureV1(witnessKey)
	expect.ErrorIs(t, "reading the witness's key", err, nil)

	// The signature is of the right key, and of another text.
	text, _, _ := strings.Cut(h.request(t, 8, 12, key), "\u2014")
	_, signature, _ := strings.Cut(h.checkpoint(t, 13, key), "\n\n")

	for _, x := range []struct {
		name, body string
		status     int
		size       string // in the answer to a conflict
	}{
		{"an old size before the first checkpoint", h.request(t, 3, 5, key), 409, "0\n"},
		{"the first checkpoint", h.request(t, 0, 5, key), 200, ""},
		{"a larger one", h.request(t, 5, 8, key), 200, ""},
		{"the same again", h.request(t, 8, 8, key), 200, ""},
		{"a client that knows no size", h.request(t, 0, 12, key), 409, "8\n"},
		{"a rollback", h.request(t, 5, 6, key), 409, "8\n"},
		{"an old size above the new one", "old 8\n\n" + h.checkpoint(t, 6, key), 400, ""},
		{"a fork of the same size", fork.request(t, 8, 8, key), 422, ""},
		{"a larger fork", fork.request(t, 8, 12, key), 422, ""},
		{"no proof", "old 8\n\n" + h.checkpoint(t, 12, key), 422, ""},
		{"an unknown key", h.request(t, 8, 12, stranger), 403, ""},
		{"a wrong signature", text + signature, 403, ""},
		{"an unknown log", h.request(t, 0, 12, newLogKey(t, "other.example", "log")), 404, ""},
		{"no body", "", 400, ""},
		{"no old size", "\n\n" + h.checkpoint(t, 12, key), 400, ""},
		{"a negative old size", "old -1\n\n" + h.checkpoint(t, 12, key), 400, ""},
		{"a proof that is not base64", "old 8\n?\n\n" + h.checkpoint(t, 12, key), 400, ""},
		{"an unknown key beside the known one", h.request(t, 8, 12, stranger, key), 200, ""},
	} {
		status, contentType, answer := post(t, url, x.body)
		expect.Equal(t, "the status for "+x.name, status, x.status)

		switch status {
		case http.StatusConflict:
			expect.Equal(t, "the answer to "+x.name, contentType+" "+answer, "text/x.tlog.size "+x.size)
		case http.StatusOK:
			_, checkpoint, _ := strings.Cut(x.body, "\n\n")
			_, err := note.Open([]byte(checkpoint+answer), note.VerifierList(verifier))
			expect.ErrorIs(t, "the cosignature of "+x.name, err, nil)
		}
	}
}

func TestProtocol(t *testing.T) {
	key := newLogKey(t, origin, "log")
	w, url := serve(t, openFolder(t), key)
	converse(t, url, w.PublicKey(), key)
}

// The cases are right if a witness of others answers them alike.
func TestProtocolWithLitewitness(t *testing.T) {
	tier.Long(t) // the second lane builds the programs of others
	key := newLogKey(t, origin, "log")
	lite := litewitness.Start(t)
	lite.AddLog(t, key.verifier)
	converse(t, lite.URL, lite.Key, key)
}

func TestMalformedRequests(t *testing.T) {
	key, h := newLogKey(t, origin, "log"), newHistory(t, "a")
	_, url := serve(t, openFolder(t), key)
	checkpoint := h.checkpoint(t, 5, key)
	hash := h[0].String() + "\n"

	for says, body := range map[string]string{
		"a decimal number": "old 00\n\n" + checkpoint,
		"more than 63":     "old 0\n" + strings.Repeat(hash, 64) + "\n" + checkpoint,
		"32768 bytes":      "old 0\n\n" + strings.Repeat(checkpoint, 400),
		"not a signed":     "old 0\n\n" + strings.TrimSuffix(checkpoint, "\n"),
		"three lines":      "old 0\n\n" + checkpoint + "\n" + checkpoint,
	} {
		status, _, answer := post(t, url, body)
		expect.Equal(t, "the status for "+says, status, http.StatusBadRequest)
		expect.Contains(t, "the answer", answer, says)
	}

	empty, err := note.Sign(&note.Note{Text: origin + "\n0\n" + hash}, key.signer)
	expect.ErrorIs(t, "signing", err, nil)
	status, _, _ := post(t, url, "old 0\n\n"+string(empty))
	expect.Equal(t, "the status for an empty tree with another root", status, http.StatusUnprocessableEntity)

	// litewitness ignores this proof, which the specification refuses.
	status, _, _ = post(t, url, "old 0\n"+hash+"\n"+checkpoint)
	expect.Equal(t, "the status for a proof from the empty tree", status, http.StatusUnprocessableEntity)
}

func TestOnlyOneOfConcurrentForksIsCosigned(t *testing.T) {
	key, folder := newLogKey(t, origin, "log"), openFolder(t)
	first, url := serve(t, folder, key)
	post(t, url, newHistory(t, "").request(t, 0, 5, key))

	cosigned := make(chan int64, 12)
	var clients sync.WaitGroup
	for size := int64(6); size < 18; size++ {
		body := newHistory(t, fmt.Sprint(size)).request(t, 5, size, key)
		clients.Go(func() {
			if status, _, _ := post(t, url, body); status == http.StatusOK {
				cosigned <- size
			}
		})
	}
	clients.Wait()
	expect.Equal(t, "the number of cosignatures", len(cosigned), 1)

	// The next process has the same key and remembers the winner.
	second, url := serve(t, folder, key)
	expect.Equal(t, "the key after a restart", second.PublicKey(), first.PublicKey())
	_, _, answer := post(t, url, newHistory(t, "").request(t, 0, 5, key))
	expect.Equal(t, "the size after a restart", answer, fmt.Sprintln(<-cosigned))
}

func TestNothingIsCosignedThatCannotBeStored(t *testing.T) {
	key, folder := newLogKey(t, origin, "log"), openFolder(t)
	_, url := serve(t, folder, key)
	request := newHistory(t, "").request(t, 0, 5, key)

	expect.ErrorIs(t, "blocking the file", os.Mkdir(folder.Path(checkpointFile), 0o700), nil)
	status, _, answer := post(t, url, request)
	expect.Equal(t, "the status", status, http.StatusInternalServerError)
	expect.Lacks(t, "the answer", answer, "\u2014")

	expect.ErrorIs(t, "unblocking the file", os.Remove(folder.Path(checkpointFile)), nil)
	status, _, _ = post(t, url, request)
	expect.Equal(t, "the status afterwards", status, http.StatusOK)
}

func TestOpenRefusesWhatWouldForget(t *testing.T) {
	folder := openFolder(t)
	serve(t, folder, newLogKey(t, origin, "log"))

	_, err := Open(folder, "other.example", nil)
	expect.Error(t, "Open with another name", err, "cannot change")

	expect.ErrorIs(t, "emptying the checkpoint", folder.Write(checkpointFile, nil), nil)
	_, err = Open(folder, "", nil)
	expect.Error(t, "Open with an empty checkpoint", err, "not a signed note")
}

func FuzzParseRequest(f *testing.F) {
	f.Add(newHistory(f, "").request(f, 5, 12, newLogKey(f, origin, "log")))
	f.Fuzz(func(t *testing.T, body string) {
		r, err := parseRequest(body)
		if err != nil {
			return
		}
		if !strings.HasPrefix(body, fmt.Sprintln("old", r.old)) || !strings.HasSuffix(body, r.checkpoint.Note) || len(r.proof) > maxProof {
			t.Errorf("parseRequest(%q) = %+v, which the body does not say", body, r)
		}
	})
}

func FuzzParseKey(f *testing.F) {
	f.Add(key{name: "witness.example", private: ed25519.NewKeyFromSeed(make([]byte, 32))}.privateText())
	f.Fuzz(func(t *testing.T, text string) {
		k, err := parseKey(text)
		if err != nil {
			return
		}
		_, err = formatsnote.NewVerifierForCosignatureV1(k.publicText())
		expect.ErrorIs(t, "reading the public key", err, nil)
	})
}

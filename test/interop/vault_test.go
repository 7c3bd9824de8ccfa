package interop

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/loopback"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// TestVaultAnswersAsWeDo sends the same requests to Vault and to Chancery. The answers differ exactly where the manual says so.
func TestVaultAnswersAsWeDo(t *testing.T) {
	tier.Real(t)
	if _, err := exec.LookPath("vault"); err != nil {
		t.Skip("there is no vault; make test-all installs what it can")
	}
	t.Parallel()
	original := startVault(t)
	s := site.NewKMS(t, "", "")
	app := s.Machine("app", "sealer", "opener", "signer")
	ours := &vaultPeer{t: t, client: app.HTTP, base: app.Base, token: app.Token}

	c := comparison{t: t, original: original.send, ours: ours.send, observed: map[string][2]int{}}
	c.compare(vaultRequestsWithoutKeys)
	s.Generate("orders", "sealing", "HMAC-256")
	s.Decided("key", "rotate", "orders")
	s.Generate("release", "digest", "P-256")
	s.Generate("pss", "digest", "RSA-PSS-2048")
	s.Decided("key", "create", "edwards", "--purpose", "digest", "--algorithm", "Ed25519", "--hsm", "alpha")
	s.Generate("old", "sealing", "HMAC-256")
	s.PutInForce(map[string]string{"sealing/orders": `{"family": {"names": ["t-*"], "creators": ["machine:app/*"]}}`})
	original.must("keys/edwards", `{"type": "ed25519"}`)
	original.must("keys/old", "")
	original.must("keys/orders", "")
	original.must("keys/orders/rotate", "")
	original.must("keys/release", `{"type": "ecdsa-p256"}`)
	original.must("keys/pss", `{"type": "rsa-2048"}`)
	c.compare(vaultRequests)
	c.checkPage("encryption/compatible-apis.md")
}

// manyMembers stands for the members that differ where two answers have little in common.
const manyMembers = "many"

// comparison sends requests to Vault and to Chancery.
type comparison struct {
	t              *testing.T
	original, ours func(vaultRequest) (status int, answer any)
	observed       map[string][2]int // the statuses of each difference
}

func (c comparison) compare(requests []vaultRequest) {
	for _, r := range requests {
		theirStatus, theirs := c.original(r)
		ourStatus, answer := c.ours(r)
		at := strings.Join(differingMembers("", theirs, answer), " ")
		same := theirStatus == ourStatus && at == ""
		if same != (r.differs == "") || theirStatus == ourStatus && at != r.at && r.at != manyMembers {
			c.t.Errorf("%s %.200s %s: expected difference %q at %q, found %q\nVault:    %d %.900s\nChancery: %d %.900s",
				r.line, r.body, r.header, r.differs, r.at, at, theirStatus, fmt.Sprint(theirs), ourStatus, fmt.Sprint(answer))
		}
		if same {
			continue
		}

		statuses := [2]int{theirStatus, ourStatus}
		if earlier, ok := c.observed[r.differs]; ok && earlier != statuses {
			c.t.Errorf("%s: the statuses are both %v and %v", r.differs, earlier, statuses)
		}
		c.observed[r.differs] = statuses
	}
}

// checkPage fails unless a page of the manual lists exactly the observed differences.
func (c comparison) checkPage(name string) {
	t := c.t
	listed := listedDifferences(t, name)
	for name, statuses := range c.observed {
		if listed[name] != statuses {
			t.Errorf("%s: Vault and Chancery answer %v; the manual says %v", name, statuses, listed[name])
		}
		delete(listed, name)
	}

	for name := range listed {
		t.Errorf("the manual lists a difference that no request shows: %s", name)
	}
}

// listedDifferences returns the statuses of Vault and Chancery, by the first column of the manual's table.
func listedDifferences(t *testing.T, name string) map[string][2]int {
	page, err := os.ReadFile("../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}

	_, table, _ := strings.Cut(string(page), "| Request | Vault | Chancery |\n| --- | --- | --- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	listed := map[string][2]int{}
	for row := range strings.Lines(table) {
		cells := strings.Split(row, "|")
		var statuses [2]int
		for i := range statuses {
			if _, err := fmt.Sscanf(cells[2+i], "%d", &statuses[i]); err != nil {
				t.Fatalf("a cell does not begin with a status: %s", row)
			}
		}
		listed[strings.TrimSpace(cells[1])] = statuses
	}

	return listed
}

// ownValue matches the members whose values are each server's own. Only their types are compared.
var ownValue = regexp.MustCompile(`^(request_id|errors|version|cluster_name|cluster_id|server_time_utc|build_date|data\.keys\.\d|` +
	`data\.(id|accessor|display_name|policies|ttl|creation_ttl|creation_time|issue_time|expire_time))$|` +
	`\.(ciphertext|signature|hmac|error|public_key|creation_time)$`)

// differingMembers returns the paths at which two JSON values differ.
func differingMembers(path string, a, b any) (paths []string) {
	below := func(name any) string { return strings.TrimPrefix(fmt.Sprint(path, ".", name), ".") }
	objectA, _ := a.(members)
	objectB, _ := b.(members)
	listA, _ := a.([]any)
	listB, _ := b.([]any)
	switch {
	case objectA != nil && objectB != nil:
		both := maps.Clone(objectA)
		maps.Copy(both, objectB)
		for _, name := range slices.Sorted(maps.Keys(both)) {
			_, inA := objectA[name]
			_, inB := objectB[name]
			if inA != inB {
				paths = append(paths, below(name))
				continue
			}
			paths = append(paths, differingMembers(below(name), objectA[name], objectB[name])...)
		}
	case ownValue.MatchString(path) && reflect.TypeOf(a) == reflect.TypeOf(b):
	case len(listA) > 0 && len(listA) == len(listB):
		for i := range listA {
			paths = append(paths, differingMembers(below(i), listA[i], listB[i])...)
		}
	case !reflect.DeepEqual(a, b):
		paths = append(paths, cmp.Or(path, "body"))
	}

	return paths
}

// vaultPeer is one of the two servers.
type vaultPeer struct {
	t                     *testing.T
	client                *http.Client
	base, token           string
	ciphertext, signature string
	hmac                  string
}

// startVault returns a Vault with two transit mounts. Its token may do anything, and like a machine's it ends.
func startVault(t *testing.T) *vaultPeer {
	const address = "127.0.0.1:8200"
	box := loopback.Start(t, loopback.Script{Dir: t.TempDir(), Text: "vault server -dev -dev-root-token-id root"})
	box.Until("Vault is unsealed", func() bool { return strings.Contains(box.Output(), "Root Token: root") })
	p := &vaultPeer{t: t, base: "http://" + address, token: "root", client: &http.Client{Transport: &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return box.Dial(address) },
	}}}
	p.must("POST sys/mounts/transit", `{"type": "transit"}`)
	p.must("POST sys/mounts/sops", `{"type": "transit"}`)

	const all = `{ capabilities = ["create", "read", "update", "delete", "list"] }`
	p.must("PUT sys/policy/all", fmt.Sprintf(`{"policy": %q}`, `path "*" `+all+"\n"+`path "auth/token/lookup-self" `+all))
	made := p.must("POST auth/token/create", `{"policies": ["all"], "ttl": "24h", "renewable": false}`)
	p.token = made.(members)["auth"].(members)["client_token"].(string)
	return p
}

func (p *vaultPeer) must(line, body string) any {
	p.t.Helper()
	status, answer := p.send(vaultRequest{line: line, body: body})
	if status/100 != 2 {
		p.t.Fatalf("%s = %d %v, want success", line, status, answer)
	}
	return answer
}

var returned = regexp.MustCompile(`"(ciphertext|signature|hmac)":"([^"]+)"`)

// exchange returns the answer to a request, and its body.
func (p *vaultPeer) exchange(in vaultRequest) (*http.Response, []byte) {
	p.t.Helper()

	check := func(err error) {
		p.t.Helper()
		if err != nil {
			p.t.Fatalf("sending %s: %v", in.line, err)
		}
	}

	method, path, ok := strings.Cut(in.line, " ")
	if !ok {
		method, path = http.MethodPut, "transit/"+in.line
	}

	bare := p.ciphertext[strings.LastIndexByte(p.ciphertext, ':')+1:]
	body := strings.NewReplacer("$CIPHERTEXT", p.ciphertext, "$BARE", bare, "$SIGNATURE", p.signature, "$HMAC", p.hmac).Replace(in.body)
	r, err := http.NewRequestWithContext(p.t.Context(), method, p.base+"/v1/"+path, strings.NewReader(body))
	check(err)

	r.Header.Set("X-Vault-Token", p.token)
	if name, value, ok := strings.Cut(in.header, ": "); ok {
		r.Header.Set(name, value)
	}

	resp, err := p.client.Do(r)
	check(err)
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	check(err)
	return resp, text
}

func (p *vaultPeer) send(in vaultRequest) (status int, answer any) {
	p.t.Helper()

	resp, text := p.exchange(in)
	if len(text) == 0 {
		return resp.StatusCode, nil
	}
	if err := json.Unmarshal(text, &answer); err != nil {
		p.t.Fatalf("decoding the answer to %s: %v", in.line, err)
	}

	if m := returned.FindStringSubmatch(string(text)); m != nil && m[1] == "ciphertext" {
		p.ciphertext = m[2]
	} else if m != nil && m[1] == "hmac" {
		p.hmac = m[2]
	} else if m != nil {
		p.signature = m[2]
	}

	if strings.HasPrefix(resp.Request.URL.Path, "/v1/transit/datakey/plaintext/") && resp.StatusCode == http.StatusOK { // it is random
		data := answer.(members)["data"].(members)
		data["plaintext"] = len(data["plaintext"].(string))
	}

	return resp.StatusCode, answer
}

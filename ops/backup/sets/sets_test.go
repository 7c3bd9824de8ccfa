package sets

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"
	"filippo.io/age/plugin"

	"chancery/internal/redolog"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/tier"
)

// node is a server's files, with a keeper that writes to one folder.
type node struct {
	*testing.T
	cfg      Config
	keeper   *Keeper
	keys     []age.Identity
	folder   string
	database []byte
	past     Disasters
	redo     *fakeRedo
	damage   error
}

func newNode(t *testing.T) *node {
	private, public, err := NewKey()
	expect.Outcome(t, "NewKey", err, "")
	n := &node{T: t, folder: t.TempDir(), database: []byte("rows"), redo: &fakeRedo{}}
	n.keys, err = ParseKeys(string(private))
	expect.Outcome(t, "ParseKeys", err, "")

	dir := t.TempDir()
	n.cfg = Config{
		Source: Source{
			Ledger: "4f2a", Node: "ca-1", Intents: filepath.Join(dir, "intents"), Anchor: filepath.Join(dir, "checkpoints"), WorkDir: dir,
			Files: func(context.Context) map[string]string {
				return map[string]string{"settings/absent.yaml": dir + "/absent.yaml"}
			},
			CopyDatabase: func(_ context.Context, file string) error { return os.WriteFile(file, n.database, 0o600) },
			Redo:         n.redo,
			Checkpoint:   func(context.Context) (string, error) { return fmt.Sprint("note ", n.redo.end().Seq), nil },
			Damage:       func() error { return n.damage },
			Disasters:    func(context.Context) (Disasters, error) { return n.past, nil },
		},
		Destinations: []Destination{{Name: "share", Address: n.folder, Place: InFolder(n.folder)}},
		Keys: func() (Keys, error) {
			recipients, err := ParsePublicKeys(string(public))
			return Keys{Recipients: recipients, Text: string(public)}, err
		},
		Keep: 30 * Interval, StateDir: dir, Log: slog.New(slog.DiscardHandler),
	}

	n.write("intents", "intent 1\n")
	n.write("intents.decisions", "decision 1\n")
	n.restart()
	return n
}

func (n *node) restart() { n.keeper = NewKeeper(n.Context(), n.cfg) }

func (n *node) write(file, text string) {
	f, err := os.OpenFile(filepath.Join(n.cfg.StateDir, file), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	expect.Outcome(n, "opening "+file, err, "")
	_, err = f.WriteString(text)
	expect.Outcome(n, "writing "+file, errors.Join(err, f.Close()), "")
}

func (n *node) backUp() Set {
	n.Helper()
	expect.Outcome(n, "the set", n.keeper.WriteNow(n.Context(), false)[0].Err, "")
	return n.found()[0]
}

func (n *node) follow() { n.keeper.update(n.Context(), n.keeper.sites[0], false) }

func (n *node) decide(text string) {
	n.write("intents.decisions", text)
	n.follow()
}

func (n *node) found() []Set {
	n.Helper()
	found, unread, err := Find(n.Context(), InFolder(n.folder))
	expect.Outcome(n, "Find", errors.Join(append(unread, err)...), "")
	return found
}

func (n *node) isDue(after time.Duration) bool {
	n.Helper()
	due, err := n.keeper.isDue(n.Context(), n.keeper.sites[0], time.Now().Add(after))
	expect.Outcome(n, "isDue", err, "")
	return due
}

// unpacked returns one file of a set.
func (n *node) unpacked(set Set, name string, later ...Set) (string, Unpacked) {
	n.Helper()
	into := n.TempDir()
	unpacked, err := set.Unpack(n.Context(), UnpackOptions{Keys: n.keys, Folder: into, Redo: redolog.Spool(n.TempDir()), Later: later})
	expect.Outcome(n, "Unpack", err, "")
	text, err := os.ReadFile(filepath.Join(into, name))
	expect.Outcome(n, "reading "+name, err, "")
	return string(text), unpacked
}

func (n *node) updates(set Set) []string {
	files, err := filepath.Glob(filepath.Join(n.folder, set.Name, updatePrefix+"*"))
	expect.Outcome(n, "listing the updates", err, "")
	return files
}

func TestLargeSetComesBackWholeOrNotAtAll(t *testing.T) {
	n := newNode(t)
	n.database = make([]byte, partSize+1000)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(n.database)
	set := n.backUp()
	expect.Equal(t, "parts", set.Parts, 2)

	got, _ := n.unpacked(set, Database)
	expect.Equal(t, "the database is unchanged", got == string(n.database), true)

	last := filepath.Join(n.folder, partName(set.Name, 1))
	expect.Outcome(t, "cutting the last part", os.Truncate(last, 100), "")
	_, err := set.Unpack(t.Context(), UnpackOptions{Keys: n.keys, Folder: t.TempDir()})
	expect.ErrorIs(t, "Unpack of a cut set", err, ErrDamaged)

	expect.Outcome(t, "removing the last part", os.Remove(last), "")
	_, err = set.Unpack(t.Context(), UnpackOptions{Keys: n.keys, Folder: t.TempDir()})
	expect.Error(t, "Unpack without a part", err, "part 2 of 2")
}

func TestSetOpensOnlyWithItsKey(t *testing.T) {
	set := newNode(t).backUp()
	_, err := set.Unpack(t.Context(), UnpackOptions{Keys: newNode(t).keys, Folder: t.TempDir()})
	expect.ErrorIs(t, "Unpack with another key", err, ErrOtherKey)
}

func TestOldSetCannotPassAsNew(t *testing.T) {
	n := newNode(t)
	set := n.backUp()
	set.Made = set.Made.Add(Interval)
	_, err := set.Unpack(t.Context(), UnpackOptions{Keys: n.keys, Folder: t.TempDir()})
	expect.Error(t, "Unpack under a later label", err, "belongs to another set")
}

func TestDecisionsFollowAtOnceAndOtherLinesLater(t *testing.T) {
	n := newNode(t)
	set := n.backUp()

	n.write("intents", "intent 2\n")
	n.follow()
	expect.Equal(t, "updates after an intent", len(n.updates(set)), 0)

	n.decide("decision 2\nhalf a li")
	n.restart()
	n.decide("ne\n")

	decisions, _ := n.unpacked(set, Decisions)
	expect.Equal(t, "the decisions", decisions, "decision 1\ndecision 2\nhalf a line\n")
	intents, _ := n.unpacked(set, Intents)
	expect.Equal(t, "the intents", intents, "intent 1\nintent 2\n")
	expect.Equal(t, "a set is due after a restart", n.isDue(0), false)
}

func TestMissingUpdateIsReported(t *testing.T) {
	n := newNode(t)
	set := n.backUp()
	n.decide("decision 2\n")
	n.decide("decision 3\n")
	first := n.updates(set)[0]
	expect.Outcome(t, "removing an update", os.Remove(first), "")
	whole, unpacked := n.unpacked(set, Decisions)
	expect.Equal(t, "the decisions with the update's copy", whole, "decision 1\ndecision 2\ndecision 3\n")
	expect.Outcome(t, "what they lack", errors.Join(unpacked.Lacks...), "")

	expect.Outcome(t, "damaging the copy", os.Truncate(copyOf(first), 300), "")
	decisions, unpacked := n.unpacked(set, Decisions)
	expect.Equal(t, "the decisions", decisions, "decision 1\n")
	expect.Error(t, "what it lacks", errors.Join(unpacked.Lacks...), "is missing")
}

func TestLostLabelIsReported(t *testing.T) {
	n := newNode(t)
	n.backUp()
	set := n.backUp()
	n.decide("decision 2\n")
	label := filepath.Join(n.folder, set.Name, labelFile)
	text, err := os.ReadFile(label)
	expect.Outcome(t, "reading the label", err, "")
	expect.Outcome(t, "damaging it", os.WriteFile(label, bytes.Replace(text, []byte("4f2a"), []byte("4f2b"), 1), 0o600), "")
	expect.Equal(t, "the label according to its copy", n.found()[0].Label, set.Label)

	expect.Outcome(t, "removing both", errors.Join(os.Remove(label), os.Remove(copyOf(label))), "")

	found, unread, err := Find(t.Context(), set.Place)
	expect.Outcome(t, "Find", err, "")
	expect.Equal(t, "complete sets", len(found), 1)
	expect.Error(t, "the other", errors.Join(unread...), "has lost its set.json")
}

// The public key is not a secret, so it must not be enough to add lines to a journal.
func TestForeignUpdateIsNotApplied(t *testing.T) {
	n := newNode(t)
	set := n.backUp()
	keys, err := n.cfg.Keys()
	expect.Outcome(t, "the keys", err, "")
	forged, err := update{Secret: "guess", Tails: []tail{{File: Decisions, Bytes: []byte("nothing\n")}}}.encrypt(keys.Recipients)
	expect.Outcome(t, "encrypting", err, "")
	expect.Outcome(t, "Put", set.Place.Put(t.Context(), updateName(set.Name, 0), forged), "")

	decisions, unpacked := n.unpacked(set, Decisions)
	expect.Equal(t, "the decisions", decisions, "decision 1\n")
	expect.Error(t, "what it lacks", errors.Join(unpacked.Lacks...), "does not belong to this set")
}

func TestWhenASetIsDue(t *testing.T) {
	for name, c := range map[string]struct {
		change func(n *node, set Set)
		after  time.Duration
		want   bool
	}{
		"within the day":             {func(*node, Set) {}, Interval - time.Hour, false},
		"after a day":                {func(*node, Set) {}, Interval, true},
		"when the clock went back":   {func(*node, Set) {}, -time.Hour, true},
		"after a recovery":           {func(n *node, _ Set) { n.past.Recoveries++ }, 0, true},
		"after a replacement":        {func(n *node, _ Set) { n.past.Replaced = 70 }, 0, true},
		"when the set has vanished":  {func(n *node, _ Set) { _ = InFolder(n.folder).remove(n.backUp().Name) }, 0, true},
		"when the place has changed": {func(n *node, _ Set) { n.cfg.Destinations[0].Address = "other"; n.restart() }, 0, true},
		"with other keys":            {func(n *node, _ Set) { n.cfg.Keys = newNode(n.T).cfg.Keys; n.restart() }, 0, true},
		"after a failed attempt": {func(n *node, _ Set) {
			n.keeper.cfg.Source.CopyDatabase = func(context.Context, string) error { return errors.New("no room") }
			n.keeper.WriteNow(n.Context(), false)
		}, 0, true},
		"when a part has vanished": {func(n *node, set Set) { _ = os.Remove(filepath.Join(n.folder, partName(set.Name, 0))) }, 0, true},
		"when a journal was trimmed": {func(n *node, _ Set) {
			_ = os.WriteFile(n.cfg.Source.Intents, []byte("archived\nintent 9\n"), 0o600)
			n.follow()
		}, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			c.change(n, n.backUp())
			expect.Equal(t, "a set is due", n.isDue(c.after), c.want)
		})
	}
}

func TestNodeThatWasPutBackDoesNotBuryTheLaterHistory(t *testing.T) {
	for name, later := range map[string]func(*node){
		"an update": func(n *node) { n.decide("decision 2\n") },
		"a set":     func(n *node) { n.backUp() },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.backUp()
			file := n.keeper.sites[0].file
			image, err := os.ReadFile(file)
			expect.Outcome(t, "copying the state", err, "")
			later(n)
			newest := n.found()[0].Name

			expect.Outcome(t, "putting the state back", os.WriteFile(file, image, 0o600), "")
			n.restart()
			n.decide("another history\n")
			n.keeper.writeDue(t.Context(), time.Now().Add(Interval))
			expect.Error(t, "the state", n.keeper.States()[0].Err, newest+" has newer data than this node")
			expect.ErrorIs(t, "a set on request", n.keeper.WriteNow(t.Context(), false)[0].Err, ErrPutBack)
			expect.Equal(t, "the newest set", n.found()[0].Name, newest)
			decisions, _ := n.unpacked(n.found()[0], Decisions)
			expect.Lacks(t, "its decisions", decisions, "another history")

			n.past.Recoveries++
			expect.Equal(t, "a set is due after the recovery", n.isDue(0), true)

			n.past.Recoveries--
			expect.Outcome(t, "starting over", n.keeper.WriteNow(t.Context(), true)[0].Err, "")
		})
	}
}

func TestImageFromDuringABackupDoesNotBuryIt(t *testing.T) {
	n := newNode(t)
	n.backUp()
	file := n.keeper.sites[0].file
	expect.Outcome(t, "beginning a set", n.keeper.sites[0].distrust(), "")
	image, err := os.ReadFile(file)
	expect.Outcome(t, "copying the state", err, "")
	n.backUp()
	n.decide("decision 2\n")

	expect.Outcome(t, "putting the state back", os.WriteFile(file, image, 0o600), "")
	n.restart()
	expect.ErrorIs(t, "the next set", n.keeper.WriteNow(t.Context(), false)[0].Err, ErrPutBack)
}

// A withdrawal must not wait for the next look at the place, ten minutes later.
// closable is a place whose writes can be ended. A keeper that stops abandons its write, which must not outlive the test's folder.
type closable struct {
	Place
	closed sync.Mutex
}

func (c *closable) Put(ctx context.Context, name string, data []byte) error {
	c.closed.Lock()
	defer c.closed.Unlock()
	return c.Place.Put(ctx, name, data)
}

func TestVanishedSetIsReplacedAtOnce(t *testing.T) {
	n := newNode(t)
	place := &closable{Place: InFolder(n.folder)}
	n.keeper.sites[0].place = &withTimeout{place: place, limit: answerTime}
	defer place.closed.Lock()

	n.backUp()
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { expect.Outcome(t, "Run", n.keeper.Run(ctx), "") })
	defer running.Wait()
	defer stop()

	// Run also looks at the place when it starts, and must not replace the set between these two steps.
	vanished := n.backUp()
	n.keeper.writing.Lock()
	expect.Outcome(t, "removing the set", InFolder(n.folder).remove(vanished.Name), "")
	n.decide("decision 2\n")
	n.keeper.writing.Unlock()

	await.Until(t, "there is a new set", func() bool {
		set := n.keeper.States()[0].Set
		return set != "" && set != vanished.Name
	})

	decisions, _ := n.unpacked(n.found()[0], Decisions)
	expect.Equal(t, "its decisions", decisions, "decision 1\ndecision 2\n")
}

// hung is a mount whose server has gone.
type hung struct {
	Place
	until chan struct{}
}

func (h hung) List(context.Context, string) ([]string, error) {
	<-h.until
	return nil, nil
}

func TestHungFolderIsAFailure(t *testing.T) {
	mount := hung{until: make(chan struct{})}
	defer close(mount.until)

	place := &withTimeout{place: mount, limit: time.Millisecond}
	for range 2 {
		_, err := place.List(t.Context(), "")
		expect.ErrorIs(t, "List", err, errNoAnswer)
	}
	expect.Equal(t, "calls that are left waiting", place.abandoned.Load(), 1)
}

func TestOneFailingPlaceDoesNotStopAnother(t *testing.T) {
	n := newNode(t)
	unmounted := Destination{Name: "away", Place: InFolder(filepath.Join(n.folder, "absent"))}
	n.cfg.Destinations = append([]Destination{unmounted}, n.cfg.Destinations...)
	n.restart()

	states := n.keeper.WriteNow(t.Context(), false)
	expect.Error(t, "the folder that is not mounted", states[0].Err, "create or mount it")
	expect.Outcome(t, "the other folder", states[1].Err, "")
	expect.Equal(t, "sets", len(n.found()), 1)
}

func TestUpdatesCatchUpAfterAnOutage(t *testing.T) {
	n := newNode(t)
	set := n.backUp()
	expect.Outcome(t, "unmounting", os.Rename(n.folder, n.folder+".away"), "")
	n.decide("decision 2\n")
	expect.Error(t, "the update", n.keeper.States()[0].UpdateErr, "create or mount it")

	// An empty mount point must get neither the update nor a new set.
	expect.Outcome(t, "making the mount point", os.Mkdir(n.folder, 0o700), "")
	n.follow()
	n.keeper.writeDue(t.Context(), time.Now().Add(Interval))
	expect.Error(t, "the next set", n.keeper.States()[0].Err, "has lost all its backups")
	expect.ErrorIs(t, "a set on request", n.keeper.WriteNow(t.Context(), false)[0].Err, errEmptied)
	n.past.Recoveries++
	expect.ErrorIs(t, "a set after a recovery", n.keeper.WriteNow(t.Context(), false)[0].Err, errEmptied)
	expect.Outcome(t, "removing the empty mount point", os.Remove(n.folder), "")

	expect.Outcome(t, "mounting", os.Rename(n.folder+".away", n.folder), "")
	n.follow()
	expect.Outcome(t, "the next update", n.keeper.States()[0].UpdateErr, "")
	decisions, _ := n.unpacked(set, Decisions)
	expect.Equal(t, "the decisions", decisions, "decision 1\ndecision 2\n")
}

func TestPruningKeepsTheNewestAndThoseOfOthers(t *testing.T) {
	n := newNode(t)
	n.cfg.Source.Node = "ca-2"
	n.restart()
	other := n.backUp()

	n.cfg.Source.Node = "ca-1"
	n.restart()
	for range alwaysKept + 2 {
		n.backUp()
	}
	expect.Equal(t, "sets within their age", len(n.found()), alwaysKept+3)

	expect.Outcome(t, "prune", n.keeper.prune(t.Context(), InFolder(n.folder), time.Now().AddDate(1, 0, 0)), "")
	left := n.found()
	expect.Equal(t, "sets a year later", len(left), alwaysKept+1)
	expect.Equal(t, "the oldest", left[alwaysKept].Name, other.Name)
}

func TestKeysAsPeopleBringThem(t *testing.T) {
	private, public, err := NewKey()
	expect.Outcome(t, "NewKey", err, "")

	_, err = ParseKeys("  " + strings.ToLower(string(private)) + " \n\n")
	expect.Outcome(t, "a key typed in lower case", err, "")
	_, err = ParseKeys(string(public))
	expect.Error(t, "the public half as the key", err, "without .pub")
	_, err = ParseKeys(string(private[:len(private)-2]))
	expect.Error(t, "a cut key", err, "mistyped")
	_, err = ParsePublicKeys(string(private))
	expect.Error(t, "the key as its public half", err, "must not be on this machine")
}

// The plugin that age has for its own tests stands in for the hardware.
func TestRecoveryKeyOnHardware(t *testing.T) {
	tier.Real(t)
	plugins := t.TempDir()
	program.Must(t, nil, "go", "build", "-o", plugins, "filippo.io/age/tag/internal/age-plugin-tagtest")
	t.Setenv("PATH", plugins)

	recipients, err := ParsePublicKeys("age1tag1qwe0kafsjrar4txm6heqnhpfuggzr0gvznz7fvygxrlq90u5mq2pysxtw6h\n")
	expect.Outcome(t, "a tagged recipient", err, "")
	identities, err := ParseKeys("# on hardware\n" + plugin.EncodeIdentity("tagtest", nil))
	expect.Outcome(t, "the plugin's identity", err, "")

	n := newNode(t)
	n.keys = identities
	n.cfg.Keys = func() (Keys, error) { return Keys{Recipients: recipients}, nil }
	n.restart()
	got, _ := n.unpacked(n.backUp(), Database)
	expect.Equal(t, "the database", got, string(n.database))

	_, err = ParsePublicKeys(plugin.EncodeRecipient("yubikey", []byte("untagged")))
	expect.Error(t, "a recipient that needs a plugin", err, "age1tag1")
}

func FuzzLabel(f *testing.F) {
	f.Add(`{"version":1,"ledger":"4f2a","node":"ca-1","made":"2026-01-02T03:04:05Z","parts":1}`, "000001-20260102T030405Z-9f3a")
	f.Fuzz(func(t *testing.T, text, name string) {
		if label, err := parseLabel([]byte(text)); err == nil && (label.Version != version || label.Parts < 1) {
			t.Errorf("parseLabel accepts %+v", label)
		}
		if IsName(name) && !filepath.IsLocal(name) {
			t.Errorf("IsName accepts %q, which leaves its folder", name)
		}
	})
}

func FuzzKeys(f *testing.F) {
	private, public, _ := NewKey()
	f.Add(string(private))
	f.Add(string(public))
	f.Fuzz(func(t *testing.T, text string) {
		_, asPrivate := ParseKeys(text)
		_, asPublic := ParsePublicKeys(text)
		if asPrivate == nil && asPublic == nil {
			t.Errorf("%q is both a private and a public key", text)
		}
		if said := fmt.Sprint(asPrivate, asPublic); strings.Contains(said, privatePrefix+"1") {
			t.Errorf("an error repeats a key: %s", said)
		}
	})
}

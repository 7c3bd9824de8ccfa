package witness

import (
	"net/http"
	"strings"
	"testing"

	"chancery/audit/cosign"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

const (
	checkpointText = "ca.example/ledger/1\n3\nAQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n"
	signedByTheLog = checkpointText + "\n\u2014 ca.example/ledger/1 AAAAAAA=\n"
)

func TestSlipsInAKeyAreNamed(t *testing.T) {
	key := fakewitness.New("one.example").Key()
	for text, reason := range map[string]string{
		"":                                    "NAME+ID+KEY",
		"witness one " + key:                  "NAME+ID+KEY",
		key[:len(key)-1]:                      "not base64",
		key[:len(key)-4]:                      "wrong length",
		strings.Replace(key, "one", "two", 1): "does not follow",
		"ca.example+00000000+AQAA":            "a log's key",
	} {
		_, err := cosign.ParseKey(text)
		expect.Error(t, "ParseKey("+text+")", err, reason)
	}
}

func TestOnlyACosignatureOfThisCheckpointIsTaken(t *testing.T) {
	one, stranger := fakewitness.New("one.example"), fakewitness.New("stranger.example")
	key, err := cosign.ParseKey(one.Key())
	expect.ErrorIs(t, "ParseKey", err, nil)
	w := Witness{Key: key}

	line, err := w.readAnswer(http.StatusOK, stranger.Cosign(checkpointText, 1)+one.Cosign(checkpointText, 1), signedByTheLog)
	expect.ErrorIs(t, "beside a stranger's line", err, nil)
	expect.Equal(t, "the line", line, one.Cosign(checkpointText, 1))

	for name, answer := range map[string]string{
		"no line":            "",
		"the time 0":         one.Cosign(checkpointText, 0),
		"milliseconds":       one.Cosign(checkpointText, 1_800_000_000_000),
		"another checkpoint": one.Cosign(strings.Replace(checkpointText, "\n3\n", "\n4\n", 1), 1),
		"a longer text":      "more\n\n" + one.Cosign(checkpointText+"\nmore\n", 1),
	} {
		_, err := w.readAnswer(http.StatusOK, answer, signedByTheLog)
		expect.Error(t, name, err, "no valid cosignature")
	}
}

func FuzzKeyAndAnswer(f *testing.F) {
	for _, w := range []*fakewitness.Witness{fakewitness.New("one.example"), fakewitness.NewMLDSA("two.example")} {
		f.Add(w.Key(), http.StatusOK, w.Cosign(checkpointText, 1))
		f.Add(w.Key(), http.StatusConflict, "12\n")
	}

	f.Fuzz(func(t *testing.T, keyText string, status int, answer string) {
		key, err := cosign.ParseKey(keyText)
		if err != nil {
			return
		}
		line, err := Witness{Key: key}.readAnswer(status, answer, signedByTheLog)
		if err != nil {
			return
		}

		if c, _ := open(signedByTheLog+line, []*Key{key}); c.Cosignatures != 1 || strings.Count(line, "\n") != 1 {
			t.Errorf("readAnswer = %q, want one line that verifies", line)
		}
	})
}

package doclink_test

import (
	"testing"

	"chancery/internal/doclink"
	"chancery/test/kit/expect"
)

func TestACitationBecomesAPathAndACommand(t *testing.T) {
	for _, c := range []struct{ cited, path, command string }{
		{"docs/operating/backup.md", "/docs/operating/backup.html", "chancery docs operating/backup"},
		{"docs/reference/settings.md#hsm", "/docs/reference/settings.html#hsm", "chancery docs reference/settings#hsm"},
		{"docs/clients/README.md#certbot", "/docs/clients/index.html#certbot", "chancery docs clients#certbot"},
		{"docs/README.md", "/docs/index.html", "chancery docs README"},
	} {
		expect.Equal(t, "the citations", doclink.Find("See "+c.cited+"."), []string{c.cited})
		expect.Equal(t, "the path", doclink.Path(c.cited), c.path)
		expect.Equal(t, "the help text", doclink.AsCommands("("+c.cited+")"), `("`+c.command+`")`)
	}
}

// The console makes a link of a citation in any message, and a message can quote what a user typed.
func TestACitationCannotLeaveTheManual(t *testing.T) {
	for _, text := range []string{"../console/keys.md", "/evil.example/a.md", `a"b.md`, "a/b?c.md"} {
		expect.Equal(t, "the citations in "+text, doclink.Find("docs/"+text), nil)
	}
}

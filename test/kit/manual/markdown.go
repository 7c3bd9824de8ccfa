package manual

import (
	"io/fs"
	"regexp"
	"strings"

	"chancery/docs"
)

// literal matches what plain text has that Markdown should show as code or as a link.
var literal = regexp.MustCompile("`[^`]+`" + `|docs/[\w/.-]+\.md(?:#[\w-]+)?|\B--[a-z][a-z0-9-]*`)

// Inline turns a line of a help text or message into Markdown for a page in docs/reference.
func Inline(text string) string {
	escape := strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, "$", `\$`, "~", `\~`, "://", `\://`)
	var b strings.Builder
	done := 0
	for _, at := range literal.FindAllStringIndex(text, -1) {
		b.WriteString(escape.Replace(text[done:at[0]]))
		word := text[at[0]:at[1]]
		if page, isPage := strings.CutPrefix(word, "docs/"); isPage {
			b.WriteString("[" + titleOf(word) + "](../" + page + ")")
		} else {
			b.WriteString("`" + strings.Trim(word, "`") + "`")
		}
		done = at[1]
	}

	return b.String() + escape.Replace(text[done:])
}

// titleOf returns the heading of a cited page or section. Other tests report a citation that leads nowhere.
func titleOf(cited string) string {
	file, anchor, _ := strings.Cut(cited, "#")
	text, _ := fs.ReadFile(Repository, file)
	for _, heading := range docs.Headings(string(text)) {
		if anchor == "" || heading.Anchor == anchor {
			return heading.Text
		}
	}
	return cited
}

// Row returns a row of a table.
func Row(cells ...string) string {
	var row strings.Builder
	row.WriteString("|")
	for _, cell := range cells {
		row.WriteString(" " + strings.ReplaceAll(cell, "|", `\|`) + " |")
	}
	return row.String() + "\n"
}

// Heading returns the first two rows of a table.
func Heading(cells ...string) string {
	return Row(cells...) + "|" + strings.Repeat(" --- |", len(cells)) + "\n"
}

// paragraphs turns a help text into Markdown. Indented lines keep their layout in a code block.
func paragraphs(text string) string {
	var b strings.Builder
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		lines := strings.Split(paragraph, "\n")
		for len(lines) > 0 {
			indented := strings.HasPrefix(lines[0], "  ")
			n := 1
			for n < len(lines) && strings.HasPrefix(lines[n], "  ") == indented {
				n++
			}

			part := strings.Join(lines[:n], "\n")
			if indented {
				b.WriteString(codeBlockOf("text", part))
			} else {
				b.WriteString(wrap(Inline(part)) + "\n\n")
			}

			lines = lines[n:]
		}
	}

	return b.String()
}

// codeBlockOf removes the indentation of the help.
func codeBlockOf(language, text string) string {
	return "```" + language + strings.ReplaceAll("\n"+strings.TrimRight(text, "\n"), "\n  ", "\n") + "\n```\n\n"
}

// wrap fills lines. A new line begins with a letter or code, as anything else might begin a list.
func wrap(text string) string {
	const columns = 125
	mayBegin := regexp.MustCompile("^[A-Za-z`]")
	var lines []string
	for word := range strings.FieldsSeq(text) {
		last := len(lines) - 1
		if last < 0 || len(lines[last])+len(word) >= columns && mayBegin.MatchString(word) {
			lines = append(lines, word)
		} else {
			lines[last] += " " + word
		}
	}

	return strings.Join(lines, "\n")
}

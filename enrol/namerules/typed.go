package namerules

import (
	"net/netip"
	"strings"

	"chancery/ca/san"
)

// Typed reads lists of rules as users type them: a domain stands for all hosts below it, and networks and mailboxes need no kind.
func Typed(lists ...string) []string {
	rules := Split(lists...)
	for i, text := range rules {
		rules[i] = typedRule(text)
	}
	return rules
}

// Split splits lists at lines, commas and spaces. A line about the subject or a device's ID is not split.
func Split(lists ...string) (names []string) {
	for line := range strings.Lines(strings.Join(lists, "\n")) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "subject:") || san.IsManagedID(line) {
			names = append(names, line)
			continue
		}
		names = append(names, strings.Fields(strings.NewReplacer(",", " ", "、", " ").Replace(line))...)
	}
	return names
}

func typedRule(text string) string {
	if address, err := netip.ParseAddr(text); err == nil {
		return "ip:" + netip.PrefixFrom(address, address.BitLen()).String()
	}
	if _, err := netip.ParsePrefix(text); err == nil {
		return "ip:" + text
	}

	switch {
	case text == "*" || strings.Contains(text, ":"):
		return text
	case strings.Contains(text, "/"): // a mistyped network, which is then refused as one
		return "ip:" + text
	case strings.Contains(text, "@"):
		return "email:" + text
	case strings.Contains(text, "*"):
		return "dns:" + strings.ToLower(text)
	}

	return "dns:**." + strings.Trim(strings.ToLower(text), ".")
}

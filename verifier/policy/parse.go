package policy

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// MaxSize bounds a policy, in bytes.
const MaxSize = 1 << 20

// maxKeys bounds the logs and witnesses together. The specification asks for 32 of each.
const maxKeys = 256

// noQuorum is the name of the quorum that needs no witness.
const noQuorum = "none"

// parser reads the lines of a policy.
type parser struct {
	Policy
	defined   map[string]*member
	inGroup   map[string]bool
	hasQuorum bool
}

// Parse reads a policy. Beyond the specification it accepts CRLF, which editors add.
func Parse(text string) (*Policy, error) {
	p := parser{defined: map[string]*member{}, inGroup: map[string]bool{}}
	isBlank := func(r rune) bool { return r == ' ' || r == '\t' }

	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSuffix(line, "\r")
		if strings.ContainsFunc(line, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }) {
			return nil, fmt.Errorf("line %d: it has a control character", i+1)
		}

		words := strings.FieldsFunc(line, isBlank)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		if err := p.readLine(words[0], words[1:]); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}

	if !p.hasQuorum {
		return nil, errors.New("it has no line quorum NAME, which says whose cosignatures are needed")
	}
	return &p.Policy, nil
}

func (p *parser) readLine(keyword string, words []string) error {
	switch keyword {
	case "log":
		return p.readLog(words)
	case "witness":
		return p.readWitness(words)
	case "group":
		return p.readGroup(words)
	case "quorum":
		return p.readQuorum(words)
	}
	return fmt.Errorf("it begins with %.40q, and not with log, witness, group or quorum", keyword)
}

func (p *parser) readLog(words []string) error {
	if len(words) < 1 || len(words) > 2 {
		return errors.New("write log KEY, or log KEY URL")
	}

	k, err := p.addKey(words[0])
	if err != nil {
		return err
	}
	if k.isWitness() {
		return errors.New("that is the key of a witness; chancery audit keys prints those of the log")
	}
	return nil
}

func (p *parser) readWitness(words []string) error {
	if len(words) < 2 || len(words) > 3 {
		return errors.New("write witness NAME KEY, or witness NAME KEY URL")
	}

	k, err := p.addKey(words[1])
	if err != nil {
		return err
	}
	if !k.isWitness() {
		return errors.New("that is the key of a log; the witness's operator publishes its own")
	}
	return p.define(&member{name: words[0], key: k})
}

// addKey refuses a public key under a second name, with which one witness would count twice.
func (p *parser) addKey(text string) (*key, error) {
	k, err := parseKey(text)
	if err != nil {
		return nil, err
	}

	if slices.ContainsFunc(p.keys, func(other *key) bool { return bytes.Equal(other.public, k.public) }) {
		return nil, errors.New("the key is listed twice")
	}
	if len(p.keys) == maxKeys {
		return nil, fmt.Errorf("at most %d keys are supported", maxKeys)
	}

	p.keys = append(p.keys, k)
	return k, nil
}

func (p *parser) readGroup(words []string) error {
	if len(words) < 3 {
		return errors.New("write group NAME, then all, any or a number, then its members")
	}
	group := &member{name: words[0]}

	for _, name := range words[2:] {
		m, err := p.find(name)
		if err != nil {
			return err
		}
		if p.inGroup[name] {
			return fmt.Errorf("%.40q is listed as a member twice", name)
		}

		p.inGroup[name] = true
		group.members = append(group.members, m)
	}

	switch threshold := words[1]; threshold {
	case "all":
		group.needs = len(group.members)
	case "any":
		group.needs = 1
	default:
		n, err := strconv.ParseUint(threshold, 10, 16)
		if err != nil || n < 1 || int(n) > len(group.members) {
			return fmt.Errorf("%.40q is not all, any or a number from 1 to %d", threshold, len(group.members))
		}
		group.needs = int(n)
	}
	return p.define(group)
}

func (p *parser) readQuorum(words []string) (err error) {
	if len(words) != 1 {
		return errors.New("write quorum NAME, with the name of one witness or group")
	}
	if p.hasQuorum {
		return errors.New("there is a quorum already")
	}

	p.hasQuorum = true
	if words[0] == noQuorum {
		return nil
	}
	p.quorum, err = p.find(words[0])
	return err
}

func (p *parser) define(m *member) error {
	if m.name == noQuorum || p.defined[m.name] != nil {
		return fmt.Errorf("the name %.40q is taken", m.name)
	}
	p.defined[m.name] = m
	return nil
}

func (p *parser) find(name string) (*member, error) {
	m := p.defined[name]
	if m == nil {
		return nil, fmt.Errorf("no earlier line defines a witness or group %.40q", name)
	}
	return m, nil
}

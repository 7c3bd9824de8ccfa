package config

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"chancery/internal/egress"
	"chancery/internal/event"
	"chancery/ops/notifications"
)

// NotificationsConfig says who is notified of what.
type NotificationsConfig struct {
	// AllowNetworks lists the special-purpose networks, such as loopback or link-local, in which targets may be.
	AllowNetworks []string `yaml:"allow_networks,omitempty"`

	// Targets lists the recipients. Each has either `url` or `smtp`.
	Targets []TargetConfig `yaml:"targets"`
}

// TargetConfig is a receiver: a webhook (url, secret) or email (smtp).
type TargetConfig struct {
	// Name is the name of the target.
	Name string `yaml:"name"`

	// Events lists the events that the target gets; see docs/reference/notifications.md. By default it gets all except
	// `certificate.issued` and `signing.decided`. The target of an owner gets only the events about that owner's names.
	Events []string `yaml:"events,omitempty"`

	// URL is the address of a webhook. For `slack` and `teams`, it can be a secret reference.
	URL string `yaml:"url,omitempty"`

	// Secret is the key with which webhook messages are signed. It is a secret reference.
	Secret string `yaml:"secret,omitempty"`

	// Format is `standard` for JSON, or `slack` or `teams` for a short text. The last two take no `secret`, because their URL is the
	// secret. Default: `standard`.
	Format string `yaml:"format,omitempty"`

	// SMTP sends notifications by email.
	SMTP *SMTPConfig `yaml:"smtp,omitempty"`
}

// SMTPConfig is a mail server and its recipients.
type SMTPConfig struct {
	// Address is the mail server, as HOST:PORT.
	Address string `yaml:"address"`

	// Security is `starttls`, `tls`, or `none` for a relay that needs no password. Default: `starttls`.
	Security string `yaml:"security,omitempty"`

	// Username is the user name for the mail server.
	Username string `yaml:"username,omitempty"`

	// Password is the password for the mail server. It is a secret reference.
	Password string `yaml:"password,omitempty"`

	// From is the sender.
	From string `yaml:"from"`

	// To lists the recipients.
	To []string `yaml:"to"`
}

// OwnerConfig is the owner of some names.
type OwnerConfig struct {
	// Names lists domains with their subdomains, networks, and mail domains with a leading `@`.
	Names []string `yaml:"names"`

	// Target is the name of one of `notices.targets`.
	Target string `yaml:"target"`
}

// NotificationTargets returns the typed form of targets and owners.
func (c *Config) NotificationTargets(g *egress.Guard) (targets []notifications.Target, owners []notifications.Owner, err error) {
	for i, o := range c.Owners {
		if len(o.Names) == 0 {
			return nil, nil, fmt.Errorf("owners[%d].names is empty; list domains, networks or email domains", i)
		}
		owners = append(owners, notifications.Owner{Names: o.Names, Target: o.Target})
	}

	seen := map[string]bool{}
	for i, t := range c.Notices.Targets {
		at := fmt.Sprintf("notices.targets[%d] (%s)", i, t.Name)
		if !shortName(t.Name) || seen[t.Name] {
			return nil, nil, fmt.Errorf("%s: name must be a short, unique word", at)
		}

		seen[t.Name] = true
		n := notifications.Target{Name: t.Name}
		if n.Events, err = c.events(t); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", at, err)
		}
		if n.Sender, err = t.sender(g); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", at, err)
		}
		targets = append(targets, n)
	}

	return targets, owners, nil
}

func (c *Config) events(t TargetConfig) (out []event.Type, err error) {
	for _, text := range t.Events {
		if !slices.Contains(event.Subscribable, event.Type(text)) {
			return nil, fmt.Errorf("events: %q is unknown; allowed: %s", text, joined(event.Subscribable))
		}
		out = append(out, event.Type(text))
	}
	if len(out) > 0 || slices.ContainsFunc(c.Owners, func(o OwnerConfig) bool { return o.Target == t.Name }) {
		return out, nil
	}
	return slices.DeleteFunc(slices.Clone(event.Subscribable), func(e event.Type) bool { return slices.Contains(event.OnDemand, e) }), nil
}

// shortName reports whether a target name is valid: it appears in keys and on command lines.
func shortName(s string) bool {
	return s != "" && len(s) <= 64 && !strings.ContainsFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_' || r == '.')
	})
}

func joined[T ~string](list []T) string {
	var out []string
	for _, x := range list {
		out = append(out, string(x))
	}
	return strings.Join(out, ", ")
}

func (t TargetConfig) sender(g *egress.Guard) (notifications.Sender, error) {
	if (t.URL == "") == (t.SMTP == nil) {
		return nil, fmt.Errorf("give either url and secret, or smtp")
	}

	if s := t.SMTP; s != nil {
		if t.Secret+t.Format != "" {
			return nil, fmt.Errorf("secret and format are for webhooks; a mail server has username and password")
		}

		m := notifications.MailConfig{
			Address: s.Address, Security: notifications.Security(s.Security), Username: s.Username, From: s.From, To: s.To,
		}
		if s.Password != "" {
			password, err := Secret(s.Password)
			if err != nil {
				return nil, fmt.Errorf("smtp.password: %w", err)
			}
			m.Password = password
		}

		out, err := notifications.NewMail(m, g)
		if err != nil {
			return nil, fmt.Errorf("smtp.%w", err)
		}

		return out, nil
	}

	return t.webhook(g)
}

func (t TargetConfig) webhook(g *egress.Guard) (notifications.Sender, error) {
	switch f := notifications.Format(t.Format); f {
	case "", notifications.Standard:
	case notifications.Slack, notifications.Teams:
		if t.Secret != "" {
			return nil, fmt.Errorf("secret: %s does not check signatures; its URL is the secret", f)
		}
		to, err := chatURL(t.URL)
		if err != nil {
			return nil, fmt.Errorf("url: %w", err)
		}
		return notifications.NewChat(to, f, g)
	default:
		return nil, fmt.Errorf("format: %q is unknown; allowed: %s, %s, %s", t.Format, notifications.Standard, notifications.Slack,
			notifications.Teams)
	}

	key, err := Secret(t.Secret)
	if err != nil {
		return nil, fmt.Errorf("secret: %w", err)
	}
	out, err := notifications.NewWebhook(t.URL, key, g)
	if err != nil {
		return nil, fmt.Errorf("url: %w", err)
	}

	return out, nil
}

// chatURL reads the setting url of a chat, which is a URL or a secret reference.
func chatURL(setting string) (func() (string, error), error) {
	if read, err := Secret(setting); err == nil {
		return read, nil
	}
	return func() (string, error) { return setting, nil }, notifications.CheckURL(setting)
}

// checkNotifications refuses a configuration with which notifications could not be sent later.
func (c *Config) checkNotifications() error {
	network, err := c.Network(false)
	if err != nil {
		return err
	}

	g, err := Guard(network, "notices.allow_networks", c.Notices.AllowNetworks)
	if err != nil {
		return err
	}

	targets, owners, err := c.NotificationTargets(g)
	if err != nil {
		return err
	}
	if _, err = notifications.New(notifications.Config{Targets: targets, Owners: owners}); err != nil {
		return err
	}

	if g, err = Guard(network, "publish.allow_networks", c.Publish.AllowNetworks); err == nil {
		_, err = c.PublishTargets(g)
	}
	if err == nil {
		_, err = c.BackupSites(g)
	}

	return err
}

// NotificationSummaries describes the targets without their secrets.
func (c *Config) NotificationSummaries() (out []notifications.TargetSummary) {
	for _, t := range c.Notices.Targets {
		s := notifications.TargetSummary{Name: t.Name, Mail: t.SMTP != nil}
		s.Events, _ = c.events(t) // checked when the server started

		if s.Mail {
			s.To = strings.Join(t.SMTP.To, ", ")
		} else if u, err := url.Parse(t.URL); err == nil {
			s.To = cmp.Or(u.Host, t.Format)
		}

		for _, o := range c.Owners {
			if o.Target == t.Name {
				s.Names = append(s.Names, o.Names...)
			}
		}

		out = append(out, s)
	}

	return out
}

package agent

import (
	"encoding/binary"
	"maps"
	"slices"

	"chancery/internal/p11object"
)

func isValue(a attributeValue) bool { return a.attribute == ckaValue }

// classOf returns the class that a template names.
func classOf(template []attributeValue) (class uint64, named bool) {
	for _, a := range template {
		if a.attribute == ckaClass && len(a.value) == 8 {
			return binary.BigEndian.Uint64(a.value), true
		}
	}
	return 0, false
}

// findMembers returns the handles of the family's and the sessions' objects that match. Other users see none of them.
func findMembers(c *client, template []attributeValue) (handles []uint64, err error) {
	class, named := classOf(template)
	if !c.reachesFamily() || named && class != ckoData && class != ckoSecretKey {
		return nil, nil
	}

	var label string
	for _, a := range template {
		if a.attribute == ckaLabel {
			label = string(a.value)
		}
	}

	all, err := c.agent.Family.find(c.ctx, label)
	if err != nil {
		return nil, err
	}

	withoutValue := slices.DeleteFunc(slices.Clone(template), isValue)
	for _, o := range slices.AppendSeq(all, maps.Values(c.temporary)) {
		if o.member.Kind == p11object.Data && len(withoutValue) < len(template) && o.matches(withoutValue) {
			if o, err = readValue(c, o); err != nil {
				return nil, err
			}
		}
		if o.matches(template) {
			handles = append(handles, o.handle)
		}
	}

	return handles, nil
}

// readValue returns a data object with its value. That is a use, and is recorded.
func readValue(c *client, o *object) (*object, error) {
	if o.member.owner != nil {
		return o.withValue(o.member.value), nil
	}
	value, err := c.agent.Family.Server.Read(c.ctx, o.member.Key)
	if err != nil {
		return nil, err
	}
	return o.withValue(value), nil
}

// answering returns an object as far as it is asked for. The length of a value is known without the server.
func answering(c *client, o *object, list []attributeRequest) (*object, error) {
	if o.member == nil || o.member.Kind != p11object.Data {
		return o, nil
	}
	if slices.ContainsFunc(list, func(r attributeRequest) bool { return r.attribute == ckaValue && r.room > 0 }) {
		return readValue(c, o)
	}
	return o.withValue(make([]byte, o.member.Size)), nil
}

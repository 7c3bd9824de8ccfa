package fakekms

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"
)

// keyName is a key's ID or an alias, in a Region.
type keyName struct{ region, name string }

// key is what the proxy knows of a primary key or a replica.
type key struct {
	usage    string
	tags     map[string]string
	state    string
	replica  bool
	replicas int
	created  time.Time
	deletion time.Time
	validTo  time.Time // of imported material; zero: it does not expire
}

type alias struct {
	target           string
	created, deleted time.Time
}

// settled reports whether a change has become visible to the caller.
func (s *Service) settled(q *request, changed time.Time) bool {
	return q.admin || time.Since(changed) >= s.conditions.Lag
}

// stateOf returns a key's state as the caller sees it. A replica is Creating for as long again after it has appeared.
func (s *Service) stateOf(q *request, k *key) string {
	if k.replica && k.state == "Enabled" && !s.settled(q, k.created.Add(s.conditions.Lag)) {
		return "Creating"
	}
	if k.state == "Enabled" && k.hasExpired() {
		return "PendingImport"
	}
	return k.state
}

func (k *key) hasExpired() bool { return !k.validTo.IsZero() && !time.Now().Before(k.validTo) }

// SetExpiry stands for an import of a key's material in one Region. KMS deletes the material at that time, unless it is zero (API
// Reference, ImportKeyMaterial).
func (s *Service) SetExpiry(region, id string, validTo time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys[keyName{region, id}].validTo = validTo
}

// keyOf returns the key that a request is about, or nil if it is about none.
func (s *Service) keyOf(q *request) (*key, *refusal) {
	id := cmp.Or(q.KeyID, q.TargetKeyID)
	if q.Operation == "DeleteAlias" {
		a := s.aliases[keyName{q.Region, q.AliasName}]
		if a == nil || !a.deleted.IsZero() {
			return nil, refuse("NotFoundException", "Alias %s is not found.", q.AliasName)
		}
		id = a.target
	}
	if id == "" {
		return nil, nil
	}

	k := s.keys[keyName{q.Region, id}]
	if k == nil || !s.settled(q, k.created) {
		return nil, refuse("NotFoundException", "Key %s does not exist", id)
	}
	return k, nil
}

var digestSizes = map[string]int{"256": 32, "384": 48, "512": 64}

// checkState applies the table of key states, and the limits on a request's members.
func (s *Service) checkState(q *request, k *key) *refusal {
	if k == nil {
		return nil
	}

	state := s.stateOf(q, k)
	pending := state == "PendingDeletion" || state == "PendingReplicaDeletion"
	needsEnabled := slices.Contains([]string{"Sign", "GetPublicKey", "ReplicateKey"}, q.Operation)
	needsAlive := slices.Contains([]string{"CreateAlias", "ScheduleKeyDeletion", "EnableKey", "DisableKey"}, q.Operation)
	switch {
	case needsEnabled && state == "Disabled":
		return refuse("DisabledException", "the key is disabled")
	case needsEnabled && state != "Enabled", needsAlive && pending:
		return refuse("KMSInvalidStateException", "the key is in the state %s", state)
	}

	switch q.Operation {
	case "Sign":
		size := digestSizes[q.SigningAlgorithm[max(0, len(q.SigningAlgorithm)-3):]]
		if len(q.Message) > 4096 || q.MessageType == "DIGEST" && len(q.Message) != size {
			return refuse("ValidationException", "the message has an invalid length for %s", q.SigningAlgorithm)
		}
	case "ReplicateKey":
		if s.keys[keyName{q.ReplicaRegion, q.KeyID}] != nil {
			return refuse("AlreadyExistsException", "the replica exists")
		}
		if s.conditions.Outages[q.ReplicaRegion] != None {
			return refuse("DependencyTimeoutException", "%s does not answer", q.ReplicaRegion)
		}
	case "ScheduleKeyDeletion":
		if days := cmp.Or(q.PendingWindowInDays, 30); days < 7 || days > 30 {
			return refuse("ValidationException", "PendingWindowInDays must be 7 to 30")
		}
	}
	return nil
}

// complete records what a request has changed, and corrects the backend's result.
func (s *Service) complete(q *request, result map[string]any) map[string]any {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	k := s.keys[keyName{q.Region, q.KeyID}]
	metadata, _ := result["KeyMetadata"].(map[string]any)
	switch q.Operation {
	case "CreateKey":
		s.keys[keyName{q.Region, metadata["KeyId"].(string)}] = &key{usage: q.KeyUsage, tags: q.tags(), state: "Enabled", created: now}
	case "ReplicateKey":
		s.keys[keyName{q.ReplicaRegion, q.KeyID}] = &key{usage: k.usage, tags: q.tags(), state: "Enabled", created: now, replica: true}
		k.replicas++
	case "TagResource":
		maps.Copy(k.tags, q.tags())
	case "EnableKey":
		k.state = "Enabled"
	case "DisableKey", "CancelKeyDeletion":
		k.state = "Disabled"
	case "ScheduleKeyDeletion":
		k.state = "PendingDeletion"
		k.deletion = now.AddDate(0, 0, cmp.Or(q.PendingWindowInDays, 30))
		if k.replicas > 0 {
			k.state = "PendingReplicaDeletion"
		}
	case "CreateAlias":
		s.aliases[keyName{q.Region, q.AliasName}] = &alias{target: q.TargetKeyID, created: now}
	case "DeleteAlias":
		s.aliases[keyName{q.Region, q.AliasName}].deleted = now
	case "ListAliases":
		return s.pageOfAliases(q)
	case "DescribeKey":
		metadata["KeyState"] = s.stateOf(q, k)
		delete(metadata, "ValidTo")
		if !k.validTo.IsZero() && !k.hasExpired() {
			metadata["ValidTo"] = k.validTo.Unix()
		}

		delete(metadata, "DeletionDate")
		if k.state == "PendingDeletion" {
			metadata["DeletionDate"] = k.deletion.Unix()
		}
	}
	return result
}

func (q *request) tags() map[string]string {
	tags := map[string]string{}
	for _, t := range q.Tags {
		tags[t.TagKey] = t.TagValue
	}
	return tags
}

func (s *Service) pageOfAliases(q *request) map[string]any {
	// An account always has aliases of AWS's own services, some of them without a key.
	all := []map[string]string{{"AliasName": "alias/aws/s3"}}
	for name, a := range s.aliases {
		gone := !a.deleted.IsZero() && s.settled(q, a.deleted)
		if name.region == q.Region && s.settled(q, a.created) && !gone {
			all = append(all, map[string]string{"AliasName": name.name, "TargetKeyId": a.target})
		}
	}
	slices.SortFunc(all, func(a, b map[string]string) int { return cmp.Compare(a["AliasName"], b["AliasName"]) })

	first, _ := strconv.Atoi(q.Marker) // 0 without a marker
	first = min(first, len(all))
	end := min(first+cmp.Or(s.conditions.PageSize, q.Limit, 50), len(all))
	page := map[string]any{"Aliases": all[first:end], "Truncated": end < len(all)}
	if end < len(all) {
		page["NextMarker"] = strconv.Itoa(end)
	}
	return page
}

// Living returns the Regions of all keys and replicas that are not scheduled for deletion, and so cost money, by key ID.
func (s *Service) Living() map[string][]string {
	s.mu.Lock()
	defer s.mu.Unlock()

	living := map[string][]string{}
	for name, k := range s.keys {
		if k.state == "Enabled" || k.state == "Disabled" {
			living[name.name] = append(living[name.name], name.region)
			slices.Sort(living[name.name])
		}
	}
	return living
}

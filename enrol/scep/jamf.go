package scep

import (
	"cmp"
	"encoding/json/v2"
	"net/http"

	"chancery/enrol/devices"
	"chancery/internal/refusal"
)

// JamfPath follows the path of a provisioner in the URL of its webhook.
const JamfPath = "jamf"

// jamfEvent holds the fields that are used from the webhook SCEPChallenge (developer.jamf.com, "Webhooks"). Fleet sends the same, with
// device.
type jamfEvent struct {
	Webhook struct {
		Event string `json:"webhookEvent"`
	} `json:"webhook"`
	Event struct {
		TargetDevice jamfDevice `json:"targetDevice"`
		Device       jamfDevice `json:"device"`
		TargetUser   struct {
			Name  string `json:"username"`
			Email string `json:"email"`
		} `json:"targetUser"`
	} `json:"event"`
}

type jamfDevice struct {
	Serial string `json:"serialNumber"`
	UDID   string `json:"udid"`
	UUID   string `json:"uuid"`
	User   string `json:"username"`
}

// readJamfEvent returns the [devices.JamfValues] of a webhook.
func readJamfEvent(body []byte) (map[string]string, error) {
	var e jamfEvent
	if err := json.Unmarshal(body, &e); err != nil || e.Webhook.Event != "SCEPChallenge" {
		return nil, refusal.New(refusal.Invalid, "", "set the webhook's event to SCEPChallenge, and its content type to JSON")
	}

	device := cmp.Or(e.Event.TargetDevice, e.Event.Device)
	return map[string]string{
		"serial":   device.Serial,
		"udid":     cmp.Or(device.UDID, device.UUID),
		"username": cmp.Or(e.Event.TargetUser.Name, device.User),
		"email":    e.Event.TargetUser.Email,
	}, nil
}

// challengeForJamf answers with a password and nothing else, which Jamf puts into the device's profile.
func (s *Server) challengeForJamf(w http.ResponseWriter, r *http.Request, p *devices.Provisioner) error {
	if r.TLS == nil {
		return refusal.New(refusal.NotAllowed, "", "the webhook is served over HTTPS only; if it sent a token here, replace that token")
	}
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		return refusal.New(refusal.WrongUsage, "", "the webhook takes POST")
	}

	token, given := devices.Credential(r)
	if !given {
		return refusal.New(refusal.Denied, "", "send an API token as the password of Basic authentication, with any user name")
	}

	body, err := devices.ReadBody(r)
	if err != nil {
		return err
	}
	values, err := readJamfEvent(body)
	if err != nil {
		return err
	}

	invited, err := s.Devices.InviteForJamf(r.Context(), p, token, values)
	if err != nil {
		return err
	}
	write(w, "text/plain", []byte(invited.Secret))
	return nil
}

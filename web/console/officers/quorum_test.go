package officers

import (
	"net/url"
	"testing"

	"chancery/admin/quorum"
	"chancery/test/kit/expect"
)

func TestPickedGroupsLeaveOutTheRemovedAndTheBlank(t *testing.T) {
	groups, err := pickedGroups(url.Values{
		"group.0.name": {"founders"}, "group.0.need": {"1"}, "group.0.members": {"ada"}, "group.0.remove": {"yes"},
		"group.1.name": {" security "}, "group.1.need": {"2"}, "group.1.members": {"ada", "bob"},
		"group.2.name": {""}, "group.2.need": {"1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the groups", groups, []quorum.Group{{Name: "security", Quorum: 2, Members: []string{"ada", "bob"}}})
}

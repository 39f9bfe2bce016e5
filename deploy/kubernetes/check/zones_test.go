package check

import (
	"reflect"
	"regexp"
	"testing"

	core "k8s.io/api/core/v1"
	rbac "k8s.io/api/rbac/v1"
)

func TestServersAreSpreadOverZonesAndStartWithoutThem(t *testing.T) {
	for name, set := range load(t).sets {
		spread := set.Spec.Template.Spec.TopologySpreadConstraints
		if len(spread) != 1 || spread[0].TopologyKey != core.LabelTopologyZone || spread[0].WhenUnsatisfiable != core.ScheduleAnyway ||
			!selects(t, spread[0].LabelSelector, set) {
			t.Errorf("%s has the constraints %+v", name, spread)
		}
	}
}

func TestAChunkServerMayGetNodesAndNothingElse(t *testing.T) {
	m := load(t)
	account := m.sets["strake-chunkd"].Spec.Template.Spec.ServiceAccountName
	var rules []rbac.PolicyRule
	for _, binding := range m.bindings {
		if m.accounts[account] != nil && binding.Subjects[0].Name == account {
			rules = append(rules, m.roles[binding.RoleRef.Name].Rules...)
		}
	}
	want := []rbac.PolicyRule{{APIGroups: []string{""}, Resources: []string{"nodes"}, Verbs: []string{"get"}}}
	if !reflect.DeepEqual(rules, want) {
		t.Errorf("the account %q has the rules %+v, want %+v", account, rules, want)
	}
}

func TestVariablesAreDefinedBeforeTheyAreUsed(t *testing.T) {
	for name, set := range load(t).sets {
		defined := map[string]bool{}
		for _, variable := range set.Spec.Template.Spec.Containers[0].Env {
			for _, use := range regexp.MustCompile(`\$\((\w+)\)`).FindAllStringSubmatch(variable.Value, -1) {
				if !defined[use[1]] {
					t.Errorf("%s: %s uses %s too early", name, variable.Name, use[1])
				}
			}
			defined[variable.Name] = true
		}
	}
}

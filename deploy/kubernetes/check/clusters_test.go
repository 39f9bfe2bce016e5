package check

import (
	"slices"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// This file has the rules that every workload must follow to work in clusters with dead nodes, quotas and SELinux.

func driverPods(t *testing.T) map[string]core.PodSpec {
	pods := map[string]core.PodSpec{}
	for _, object := range driverObjects(t) {
		switch o := object.(type) {
		case *apps.DaemonSet:
			pods[o.Name] = o.Spec.Template.Spec
		case *apps.Deployment:
			pods[o.Name] = o.Spec.Template.Spec
		}
	}
	return pods
}

func TestAnUpdatePassesDeadNodesAndStopsAtABrokenRelease(t *testing.T) {
	for _, object := range driverObjects(t) {
		if d, ok := object.(*apps.Deployment); ok && d.Spec.MinReadySeconds == 0 {
			t.Errorf("%s: a pod that fails after its start would replace one that works", d.Name)
		}
		set, ok := object.(*apps.DaemonSet)
		if !ok || set.Spec.UpdateStrategy.Type == apps.OnDeleteDaemonSetStrategyType {
			continue
		}
		if update := set.Spec.UpdateStrategy.RollingUpdate; update == nil || update.MaxUnavailable.Type != intstr.String {
			t.Errorf("%s: the number of dead nodes that stops an update does not grow with the cluster", set.Name)
		}
		main := set.Spec.Template.Spec.Containers[0]
		if set.Spec.MinReadySeconds == 0 || main.ReadinessProbe == nil && main.StartupProbe == nil {
			t.Errorf("%s: a broken release would reach every node", set.Name)
		}
	}
}

func TestAQuotaCoversEveryPriorityClass(t *testing.T) {
	var covered []string
	for _, object := range driverObjects(t) {
		if quota, ok := object.(*core.ResourceQuota); ok {
			covered = quota.Spec.ScopeSelector.MatchExpressions[0].Values
		}
	}
	for name, pod := range driverPods(t) {
		if !slices.Contains(covered, pod.PriorityClassName) {
			t.Errorf("%s: GKE would not admit its pods", name)
		}
	}
}

func TestSELinuxLetsContainersUseTheirHostDirectories(t *testing.T) {
	for name, pod := range driverPods(t) {
		for _, c := range pod.Containers {
			alone := core.PodSpec{Containers: []core.Container{c}, Volumes: pod.Volumes}
			if len(hostPaths(alone)) > 0 && c.SecurityContext.Privileged == nil && c.SecurityContext.SELinuxOptions == nil {
				t.Errorf("%s: the container %s is confined", name, c.Name)
			}
		}
	}
}

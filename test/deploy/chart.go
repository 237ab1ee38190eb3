package deploy

import (
	"context"
	"fmt"
	"maps"
	"path"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
	releaseutil "helm.sh/helm/v4/pkg/release/v1/util"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
)

// RenderChart returns the objects and the hooks of a chart, in the order in which Helm installs them. Like Helm, it checks the values.
func RenderChart(dir, namespace string, values map[string]any) (objects, hooks []runtime.Object, err error) {
	return RenderChartFor(nil, dir, namespace, values)
}

// RenderChartFor is like RenderChart, but the templates can read a cluster, as in `helm install`.
func RenderChartFor(cluster *rest.Config, dir, namespace string, values map[string]any) (objects, hooks []runtime.Object, err error) {
	chart, err := loader.Load(dir)
	if err != nil {
		return nil, nil, err
	}
	if err := chartutil.ProcessDependencies(chart, values); err != nil {
		return nil, nil, err
	}
	release := common.ReleaseOptions{Name: chart.Name(), Namespace: namespace, Revision: 1, IsInstall: true}
	all, err := util.ToRenderValues(chart, values, release, common.DefaultCapabilities)
	if err != nil {
		return nil, nil, err
	}
	var renderer engine.Engine
	if cluster != nil {
		renderer = engine.New(cluster)
	}
	files, err := renderer.RenderWithContext(context.Background(), chart, all)
	if err != nil {
		return nil, nil, err
	}
	// It is a text for the user.
	maps.DeleteFunc(files, func(name, _ string) bool { return path.Base(name) == "NOTES.txt" })
	ofHooks, manifests, err := releaseutil.SortManifests(files, nil, releaseutil.InstallOrder)
	if err != nil {
		return nil, nil, err
	}
	decode, err := newDecoder()
	if err != nil {
		return nil, nil, err
	}
	for _, manifest := range manifests {
		object, err := decode([]byte(manifest.Content))
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w\n%s", manifest.Name, err, manifest.Content)
		}
		objects = append(objects, object)
	}
	for _, hook := range ofHooks {
		object, err := decode([]byte(hook.Manifest))
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w\n%s", hook.Path, err, hook.Manifest)
		}
		hooks = append(hooks, object)
	}
	return objects, hooks, nil
}

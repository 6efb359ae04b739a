{{- /* With `podManagementPolicy: Parallel`, a rolling update deletes the last pod although an earlier one is down, and
       no disruption budget applies. Without the StatefulSet, as while the volumes are enlarged, no pod counts. This file
       creates no object. */ -}}
{{- if and .Release.IsUpgrade (ne (int .Values.forceRevision) (int .Release.Revision)) -}}
{{- $name := include "seedlog.fullname" . -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $ready := list -}}
{{- $unready := list -}}
{{- /* The pods that this upgrade removes have left the cluster, and are not ready. */ -}}
{{- range $i := until (min .Values.replicaCount (dig "spec" "replicas" 0 $set) | int) -}}
{{- $podName := printf "%s-%d" $name $i -}}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace $podName -}}
{{- $isReady := false -}}
{{- range dig "status" "conditions" list $pod -}}
{{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) -}}
{{- end -}}
{{- if and $isReady (not (dig "metadata" "deletionTimestamp" "" $pod)) -}}
{{- $ready = append $ready $podName -}}
{{- else -}}
{{- $unready = append $unready $podName -}}
{{- end -}}
{{- end -}}
{{- if and $ready $unready -}}
{{- $advice := printf "Wait for it, or repair it. To upgrade anyway, set forceRevision=%d" .Release.Revision -}}
{{- fail (printf "An upgrade could take a second node down, because %s is not ready. %s" (first $unready) $advice) -}}
{{- end -}}
{{- end -}}

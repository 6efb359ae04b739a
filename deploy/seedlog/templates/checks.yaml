{{- /* What values.schema.json cannot check. This file creates no object. */ -}}
{{- if and .Values.tls.existingSecret .Values.tls.issuerRef -}}
{{- fail "Set tls.existingSecret or tls.issuerRef, not both" -}}
{{- end -}}
{{- if and (include "seedlog.certificate" .) (not .Values.gossip.existingSecret) -}}
{{- fail "With TLS, the nodes also encrypt gossip: set gossip.existingSecret to a Secret with gossip.key" -}}
{{- end -}}
{{- if and .Values.passwords (not (include "seedlog.certificate" .)) -}}
{{- fail "Passwords need TLS: set tls.existingSecret or tls.issuerRef" -}}
{{- end -}}
{{- $oidc := .Values.oidc -}}
{{- if and $oidc.issuer (not (include "seedlog.certificate" .)) -}}
{{- fail "Tokens need TLS: set tls.existingSecret or tls.issuerRef" -}}
{{- end -}}
{{- if ne (empty $oidc.issuer) (empty $oidc.audience) -}}
{{- fail "Set both oidc.issuer and oidc.audience, or neither" -}}
{{- end -}}
{{- if and $oidc.issuer (eq (empty $oidc.caFile) (not (hasPrefix "/" (toString $oidc.keys)))) -}}
{{- fail "The image has no CAs to verify the issuer: set either oidc.caFile or oidc.keys to a file of mounts" -}}
{{- end -}}
{{- if and .Values.service.address .Values.service.lb .Values.service.lbDomain -}}
{{- fail "Set service.address or service.lbDomain, not both" -}}
{{- end -}}
{{- $isExternal := or .Values.service.lb .Values.service.address (ne .Values.service.type "ClusterIP") -}}
{{- $isExternal = or $isExternal .Values.service.externalType -}}
{{- if and $isExternal (not (include "seedlog.certificate" .)) (not .Values.service.insecure) -}}
{{- fail "Without TLS, external access lets anyone read and delete all data: enable TLS, or set service.insecure" -}}
{{- end -}}
{{- if and .Values.service.lbSourceRanges (has "NodePort" (list .Values.service.type .Values.service.externalType)) -}}
{{- fail "service.lbSourceRanges cannot restrict a node port: remove it, or use a LoadBalancer" -}}
{{- end -}}
{{- if and .Values.racks (lt (len .Values.racks) (int .Values.replicaCount)) -}}
{{- fail "racks needs an entry for each of replicaCount pods" -}}
{{- end -}}
{{- if and (hasPrefix "/" .Values.backup.target) (not .Values.backup.existingClaim) -}}
{{- fail "A backup to a directory needs a volume: set backup.existingClaim" -}}
{{- end -}}
{{- if not (or (include "seedlog.certificate" .) .Values.insecure) -}}
{{- fail "Without TLS, anyone who reaches a pod can read and delete all data: enable TLS, or set insecure=true" -}}
{{- end -}}

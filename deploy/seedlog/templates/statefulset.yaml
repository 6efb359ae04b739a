{{- $name := include "seedlog.fullname" . }}
{{- $podDomain := include "seedlog.podDomain" . }}
{{- $certificate := include "seedlog.certificate" . }}
{{- $externalPort := include "seedlog.externalPort" . }}
{{- $tier := .Values.tier }}
{{- $oidc := .Values.oidc }}
{{- /* These nodes begin the cluster together. Further pods do not change the list: they join the cluster, and so does
       each pod that has lost its volume. */}}
{{- $founders := list }}
{{- range $i := until (min 3 (int .Values.replicaCount) | int) }}
{{- $founders = append $founders (printf "%s-%d" $name $i) }}
{{- end }}
{{- $join := list }}
{{- range $founders }}
{{- $join = append $join (printf "%s.%s:8401" . $podDomain) }}
{{- end }}
{{- $loadBalancer := include "seedlog.loadBalancer" (dict "root" . "pod" "{pod}") | fromYaml }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "seedlog.labels" . | nindent 4 }}
  {{- if and .Values.service.lb (eq .Values.service.lbMode "metacontroller") }}
  annotations:
    # `seedlog k8s-hook` makes a service for each pod from this one.
    seedlog/service-per-pod: {{ $loadBalancer | toJson | quote }}
  {{- end }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ include "seedlog.headless" . }}
  # The nodes wait for each other before they are ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "seedlog.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "seedlog.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "seedlog.serviceAccount" . }}
      automountServiceAccountToken: false
      # Kubernetes would add variables for each service, and some would have the name of a setting.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: {{ .Values.spread.nodes }}
          labelSelector:
            matchLabels:
              {{- include "seedlog.selector" . | nindent 14 }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ .Values.spread.zones }}
          labelSelector:
            matchLabels:
              {{- include "seedlog.selector" . | nindent 14 }}
      containers:
        - name: seedlog
          image: {{ include "seedlog.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          # An image that lacks one of these settings refuses the flag, whereas it would ignore a variable.
          args:
            - agent
            {{- with $externalPort }}
            - --external-port={{ . }}
            {{- end }}
            {{- with $tier.url }}
            - {{ printf "--tier=%s" . | quote }}
            {{- end }}
            {{- if $oidc.issuer }}
            {{- range $name, $value := $oidc }}
            {{- if $value }}
            {{- $text := kindIs "slice" $value | ternary (join "," $value) (toString $value) }}
            - {{ printf "--oidc-%s=%s" (kebabcase $name) $text | quote }}
            {{- end }}
            {{- end }}
            {{- end }}
            {{- if .Values.racks }}
            - --config-file=/etc/seedlog-racks/$(SEEDLOG_NODE_NAME).yaml
            {{- end }}
          ports:
            # The load balancers forward to this name, which Kubernetes looks up in each pod. So they reach all pods
            # while a rolling upgrade adds or removes the external port. Everything else uses the port's number.
            - name: grpc
              containerPort: {{ $externalPort | default 8400 }}
            {{- if $externalPort }}
            - name: grpc-internal
              containerPort: 8400
            {{- end }}
            - name: gossip
              containerPort: 8401
              protocol: UDP
            - name: http
              containerPort: 8080
          {{- with $tier.existingSecret }}
          envFrom:
            - secretRef:
                name: {{ . }}
          {{- end }}
          env:
            - name: SEEDLOG_NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # The name of a new pod may not resolve yet, or still resolve to the pod that it replaces.
            - name: SEEDLOG_ADVERTISE_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: SEEDLOG_ADVERTISE_HOST
              value: $(SEEDLOG_NODE_NAME).{{ $podDomain }}
            {{- with include "seedlog.externalAddress" . }}
            - name: SEEDLOG_ADVERTISE_CLIENT_ADDR
              value: {{ . | quote }}
            {{- end }}
            {{- if not .Values.racks }}
            # Kubernetes 1.35 and later copy this label from the machine. Without it, the node has no rack.
            - name: SEEDLOG_RACK
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            {{- end }}
            - name: SEEDLOG_BOOTSTRAP_EXPECT
              value: {{ join "," $founders }}
            # The headless service resolves to all pods, also to those beyond the list.
            - name: SEEDLOG_START_JOIN_ADDRS
              value: {{ join "," $join }},{{ $podDomain }}:8401
            - name: SEEDLOG_HTTP_HOSTS
              value: {{ concat (include "seedlog.serviceNames" . | fromYamlArray) .Values.httpHosts | join "," }}
            {{- if .Values.gossip.existingSecret }}
            - name: SEEDLOG_GOSSIP_KEY_FILE
              value: /etc/seedlog/gossip.key
            {{- end }}
            {{- if $certificate }}
            {{- range $name, $file := dict
                  "SEEDLOG_SERVER_TLS_CERT_FILE" "tls.crt"
                  "SEEDLOG_SERVER_TLS_KEY_FILE" "tls.key"
                  "SEEDLOG_SERVER_TLS_CA_FILE" "ca.crt"
                  "SEEDLOG_ACL_MODEL_FILE" "model.conf"
                  "SEEDLOG_ACL_POLICY_FILE" "policy.csv" }}
            - name: {{ $name }}
              value: /etc/seedlog/{{ $file }}
            {{- end }}
            {{- if .Values.passwords }}
            - name: SEEDLOG_PASSWORDS
              value: "true"
            {{- end }}
            {{- include "seedlog.clientEnv" . | nindent 12 }}
            {{- else }}
            - name: SEEDLOG_INSECURE
              value: "true"
            {{- end }}
            {{- if $tier.caConfigMap }}
            - name: SSL_CERT_FILE
              value: /etc/bucket/ca.crt
            {{- end }}
            {{- range $name, $value := .Values.config }}
            - name: SEEDLOG_{{ $name | upper | replace "-" "_" }}
              value: {{ $value | quote }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          # These paths respond without a certificate. A node that waits for others, or repairs its log, is alive.
          startupProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
            {{- if .Values.gossip.existingSecret }}
            - name: security
              mountPath: /etc/seedlog
              readOnly: true
            {{- end }}
            {{- if .Values.racks }}
            - name: racks
              mountPath: /etc/seedlog-racks
              readOnly: true
            {{- end }}
            {{- if $tier.caConfigMap }}
            - name: bucket-ca
              mountPath: /etc/bucket
              readOnly: true
            {{- end }}
            {{- range $name, $_ := .Values.mounts }}
            - name: mount-{{ $name }}
              mountPath: /mnt/{{ $name }}
              readOnly: true
            {{- end }}
      {{- if or .Values.racks .Values.gossip.existingSecret $tier.caConfigMap .Values.mounts }}
      volumes:
      {{- end }}
      {{- range $name, $source := .Values.mounts }}
        - name: mount-{{ $name }}
          {{- toYaml $source | nindent 10 }}
      {{- end }}
      {{- with $tier.caConfigMap }}
        - name: bucket-ca
          configMap:
            name: {{ . }}
      {{- end }}
      {{- if .Values.racks }}
        - name: racks
          configMap:
            name: {{ $name }}-racks
      {{- end }}
      {{- if .Values.gossip.existingSecret }}
        - name: security
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: {{ .Values.gossip.existingSecret }}
                  items:
                    - key: gossip.key
                      path: gossip.key
              {{- if $certificate }}
              - secret:
                  name: {{ $certificate }}
                  items:
                    {{- range list "tls.crt" "tls.key" "ca.crt" }}
                    - key: {{ . }}
                      path: {{ . }}
                    {{- end }}
              - configMap:
                  name: {{ $name }}-acl
              {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}

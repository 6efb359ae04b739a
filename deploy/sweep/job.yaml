# Runs a million seeds of the simulation on a Kubernetes cluster (1.29 or newer). See README.md in this directory.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: seedlog-sweep
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 1Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: seedlog-sweep
spec:
  completionMode: Indexed
  # The number of parts. `--part` below has the same number.
  completions: 200
  # How many parts run at a time.
  parallelism: 20
  # A part with a failed seed has exit code 1. It is not run again, and the other parts continue.
  backoffLimitPerIndex: 3
  podFailurePolicy:
    rules:
      - action: FailIndex
        onExitCodes:
          containerName: sweep
          operator: In
          values: [1, 2]
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: sweep
          image: seedlog-sweep:dev
          args:
            - sweep
            - --seeds=0..1000000
            - --part=$(PART)/200
            - --jobs=1
            - --report=/results
            - --keep=/results/failures
          env:
            - name: PART
              valueFrom:
                fieldRef:
                  fieldPath: metadata.annotations['batch.kubernetes.io/job-completion-index']
          # Each process simulates a whole cluster on one core.
          resources:
            requests:
              cpu: "1"
              memory: 256Mi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: results
              mountPath: /results
      volumes:
        - name: results
          persistentVolumeClaim:
            claimName: seedlog-sweep

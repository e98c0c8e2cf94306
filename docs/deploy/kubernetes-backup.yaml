# A nightly backup of the cluster of kubernetes.yaml. The Secret `mneme-s3` has the variables AWS_*: see
# docs/store/BACKUP.md. The image is the same as in kubernetes.yaml.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: mneme-backup
spec:
  schedule: "30 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          enableServiceLinks: false  # they would define variables such as MNEME_PORT, and MNEME_... are options
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: registry.example/mneme:0.2.0
              args: [backup, "s3://my-bucket/mneme", --keep-for=7d]
              env:
                - name: MNEME_NODE  # one pod, because the Service would send each connection to another
                  value: mneme-0.mneme-pods:6399
                - name: MNEME_PASSWORD
                  valueFrom: {secretKeyRef: {name: mneme, key: password}}
              envFrom:
                - secretRef: {name: mneme-s3}
              resources:
                requests: {cpu: 250m, memory: 256Mi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: scratch, mountPath: /var/tmp}
          volumes:
            - {name: scratch, emptyDir: {}}

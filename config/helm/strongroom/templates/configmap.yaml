apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "strongroom.name" . }}
  {{- include "strongroom.metadata" . | nindent 2 }}
data:
  server.hcl: |
    {{- include "strongroom.config" . | nindent 4 }}

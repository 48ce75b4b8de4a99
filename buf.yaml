version: v2
modules:
  - path: proto
lint:
  use:
    - STANDARD
  # The data path's messages are streams of frames in both directions, not one request and one response, and an envelope
  # is the same whoever answers it; Kafka's own names win over the pattern {Method}Request.
  except:
    - RPC_REQUEST_RESPONSE_UNIQUE
    - RPC_REQUEST_STANDARD_NAME
    - RPC_RESPONSE_STANDARD_NAME
    - PACKAGE_DIRECTORY_MATCH
    # A service is called what it is: Storage, not StorageService.
    - SERVICE_SUFFIX
breaking:
  use:
    - FILE
    - FIELD_NO_DELETE_UNLESS_NUMBER_RESERVED
  # Release 1.1 declares the field "mirroring_epoch", but never sends it. Remove this once it is no longer the last release.
  ignore_only:
    FIELD_NO_DELETE:
      - proto/controller/v1/controller.proto

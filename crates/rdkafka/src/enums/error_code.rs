//! The error codes. Negative ones are the client's own, and the others are Kafka's.

use std::fmt;

use milena::ErrorCode;

macro_rules! error_codes {
    ($($number:literal $name:ident $c_name:ident,)*) => {
        /// An error code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum RDKafkaErrorCode { $($name = $number,)* }

        /// An error code with its name in C.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[repr(i32)]
        pub enum RDKafkaRespErr { $($c_name = $number,)* }

        impl From<RDKafkaRespErr> for RDKafkaErrorCode {
            fn from(code: RDKafkaRespErr) -> Self {
                match code { $(RDKafkaRespErr::$c_name => Self::$name,)* }
            }
        }

        impl TryFrom<i32> for RDKafkaRespErr {
            type Error = RDKafkaErrorCode;

            fn try_from(number: i32) -> Result<Self, Self::Error> {
                match number {
                    $($number => Ok(Self::$c_name),)*
                    _ => Err(RDKafkaErrorCode::InvalidArgument),
                }
            }
        }
    };
}

impl RDKafkaRespErr {
    pub(crate) fn of(number: impl Into<i32>) -> Self {
        Self::try_from(number.into()).unwrap_or(Self::RD_KAFKA_RESP_ERR_UNKNOWN)
    }
}

impl RDKafkaErrorCode {
    /// Returns the name in C without its prefix, such as `_INVALID_ARG`.
    pub(crate) fn c_name(self) -> String {
        format!("{:?}", RDKafkaRespErr::of(self as i32)).replace("RD_KAFKA_RESP_ERR_", "")
    }

    /// Returns the origin and the meaning, such as `Local: Queue full`.
    pub(crate) fn description(self) -> String {
        let name = match self {
            Self::NoError => return "Success".to_owned(),
            Self::PurgeQueue => "PurgedInQueue".to_owned(),
            Self::OperationTimedOut => "TimedOut".to_owned(),
            Self::State => "ErroneousState".to_owned(),
            code if code as i32 >= -1 => {
                return format!("Broker: {}", ErrorCode(code as i16).message());
            }
            code => format!("{code:?}"),
        };

        // Split the name into words: `QueueFull` becomes `Queue full`.
        let mut text = "Local: ".to_owned();
        for letter in name.chars() {
            if letter.is_uppercase() && text.ends_with(char::is_lowercase) {
                text.extend([' ', letter.to_ascii_lowercase()]);
            } else {
                text.push(letter);
            }
        }
        text
    }
}

impl fmt::Display for RDKafkaErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?} ({})", self.description())
    }
}

impl std::error::Error for RDKafkaErrorCode {}

error_codes! {
    -200 Begin RD_KAFKA_RESP_ERR__BEGIN,
    -199 BadMessage RD_KAFKA_RESP_ERR__BAD_MSG,
    -198 BadCompression RD_KAFKA_RESP_ERR__BAD_COMPRESSION,
    -197 BrokerDestroy RD_KAFKA_RESP_ERR__DESTROY,
    -196 Fail RD_KAFKA_RESP_ERR__FAIL,
    -195 BrokerTransportFailure RD_KAFKA_RESP_ERR__TRANSPORT,
    -194 CriticalSystemResource RD_KAFKA_RESP_ERR__CRIT_SYS_RESOURCE,
    -193 Resolve RD_KAFKA_RESP_ERR__RESOLVE,
    -192 MessageTimedOut RD_KAFKA_RESP_ERR__MSG_TIMED_OUT,
    -191 PartitionEOF RD_KAFKA_RESP_ERR__PARTITION_EOF,
    -190 UnknownPartition RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION,
    -189 FileSystem RD_KAFKA_RESP_ERR__FS,
    -188 UnknownTopic RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC,
    -187 AllBrokersDown RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN,
    -186 InvalidArgument RD_KAFKA_RESP_ERR__INVALID_ARG,
    -185 OperationTimedOut RD_KAFKA_RESP_ERR__TIMED_OUT,
    -184 QueueFull RD_KAFKA_RESP_ERR__QUEUE_FULL,
    -183 ISRInsufficient RD_KAFKA_RESP_ERR__ISR_INSUFF,
    -182 NodeUpdate RD_KAFKA_RESP_ERR__NODE_UPDATE,
    -181 SSL RD_KAFKA_RESP_ERR__SSL,
    -180 WaitingForCoordinator RD_KAFKA_RESP_ERR__WAIT_COORD,
    -179 UnknownGroup RD_KAFKA_RESP_ERR__UNKNOWN_GROUP,
    -178 InProgress RD_KAFKA_RESP_ERR__IN_PROGRESS,
    -177 PreviousInProgress RD_KAFKA_RESP_ERR__PREV_IN_PROGRESS,
    -176 ExistingSubscription RD_KAFKA_RESP_ERR__EXISTING_SUBSCRIPTION,
    -175 AssignPartitions RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS,
    -174 RevokePartitions RD_KAFKA_RESP_ERR__REVOKE_PARTITIONS,
    -173 Conflict RD_KAFKA_RESP_ERR__CONFLICT,
    -172 State RD_KAFKA_RESP_ERR__STATE,
    -171 UnknownProtocol RD_KAFKA_RESP_ERR__UNKNOWN_PROTOCOL,
    -170 NotImplemented RD_KAFKA_RESP_ERR__NOT_IMPLEMENTED,
    -169 Authentication RD_KAFKA_RESP_ERR__AUTHENTICATION,
    -168 NoOffset RD_KAFKA_RESP_ERR__NO_OFFSET,
    -167 Outdated RD_KAFKA_RESP_ERR__OUTDATED,
    -166 TimedOutQueue RD_KAFKA_RESP_ERR__TIMED_OUT_QUEUE,
    -165 UnsupportedFeature RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE,
    -164 WaitCache RD_KAFKA_RESP_ERR__WAIT_CACHE,
    -163 Interrupted RD_KAFKA_RESP_ERR__INTR,
    -162 KeySerialization RD_KAFKA_RESP_ERR__KEY_SERIALIZATION,
    -161 ValueSerialization RD_KAFKA_RESP_ERR__VALUE_SERIALIZATION,
    -160 KeyDeserialization RD_KAFKA_RESP_ERR__KEY_DESERIALIZATION,
    -159 ValueDeserialization RD_KAFKA_RESP_ERR__VALUE_DESERIALIZATION,
    -158 Partial RD_KAFKA_RESP_ERR__PARTIAL,
    -157 ReadOnly RD_KAFKA_RESP_ERR__READ_ONLY,
    -156 NoEnt RD_KAFKA_RESP_ERR__NOENT,
    -155 Underflow RD_KAFKA_RESP_ERR__UNDERFLOW,
    -154 InvalidType RD_KAFKA_RESP_ERR__INVALID_TYPE,
    -153 Retry RD_KAFKA_RESP_ERR__RETRY,
    -152 PurgeQueue RD_KAFKA_RESP_ERR__PURGE_QUEUE,
    -151 PurgeInflight RD_KAFKA_RESP_ERR__PURGE_INFLIGHT,
    -150 Fatal RD_KAFKA_RESP_ERR__FATAL,
    -149 Inconsistent RD_KAFKA_RESP_ERR__INCONSISTENT,
    -148 GaplessGuarantee RD_KAFKA_RESP_ERR__GAPLESS_GUARANTEE,
    -147 PollExceeded RD_KAFKA_RESP_ERR__MAX_POLL_EXCEEDED,
    -146 UnknownBroker RD_KAFKA_RESP_ERR__UNKNOWN_BROKER,
    -145 NotConfigured RD_KAFKA_RESP_ERR__NOT_CONFIGURED,
    -144 Fenced RD_KAFKA_RESP_ERR__FENCED,
    -143 Application RD_KAFKA_RESP_ERR__APPLICATION,
    -142 AssignmentLost RD_KAFKA_RESP_ERR__ASSIGNMENT_LOST,
    -141 Noop RD_KAFKA_RESP_ERR__NOOP,
    -140 AutoOffsetReset RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET,
    -139 LogTruncation RD_KAFKA_RESP_ERR__LOG_TRUNCATION,
    -138 InvalidDifferentRecord RD_KAFKA_RESP_ERR__INVALID_DIFFERENT_RECORD,
    -137 DestroyBroker RD_KAFKA_RESP_ERR__DESTROY_BROKER,
    -100 End RD_KAFKA_RESP_ERR__END,
    -1 Unknown RD_KAFKA_RESP_ERR_UNKNOWN,
    0 NoError RD_KAFKA_RESP_ERR_NO_ERROR,
    1 OffsetOutOfRange RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE,
    2 InvalidMessage RD_KAFKA_RESP_ERR_INVALID_MSG,
    3 UnknownTopicOrPartition RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART,
    4 InvalidMessageSize RD_KAFKA_RESP_ERR_INVALID_MSG_SIZE,
    5 LeaderNotAvailable RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE,
    6 NotLeaderForPartition RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION,
    7 RequestTimedOut RD_KAFKA_RESP_ERR_REQUEST_TIMED_OUT,
    8 BrokerNotAvailable RD_KAFKA_RESP_ERR_BROKER_NOT_AVAILABLE,
    9 ReplicaNotAvailable RD_KAFKA_RESP_ERR_REPLICA_NOT_AVAILABLE,
    10 MessageSizeTooLarge RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE,
    11 StaleControllerEpoch RD_KAFKA_RESP_ERR_STALE_CTRL_EPOCH,
    12 OffsetMetadataTooLarge RD_KAFKA_RESP_ERR_OFFSET_METADATA_TOO_LARGE,
    13 NetworkException RD_KAFKA_RESP_ERR_NETWORK_EXCEPTION,
    14 CoordinatorLoadInProgress RD_KAFKA_RESP_ERR_COORDINATOR_LOAD_IN_PROGRESS,
    15 CoordinatorNotAvailable RD_KAFKA_RESP_ERR_COORDINATOR_NOT_AVAILABLE,
    16 NotCoordinator RD_KAFKA_RESP_ERR_NOT_COORDINATOR,
    17 InvalidTopic RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION,
    18 MessageBatchTooLarge RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE,
    19 NotEnoughReplicas RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS,
    20 NotEnoughReplicasAfterAppend RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    21 InvalidRequiredAcks RD_KAFKA_RESP_ERR_INVALID_REQUIRED_ACKS,
    22 IllegalGeneration RD_KAFKA_RESP_ERR_ILLEGAL_GENERATION,
    23 InconsistentGroupProtocol RD_KAFKA_RESP_ERR_INCONSISTENT_GROUP_PROTOCOL,
    24 InvalidGroupId RD_KAFKA_RESP_ERR_INVALID_GROUP_ID,
    25 UnknownMemberId RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID,
    26 InvalidSessionTimeout RD_KAFKA_RESP_ERR_INVALID_SESSION_TIMEOUT,
    27 RebalanceInProgress RD_KAFKA_RESP_ERR_REBALANCE_IN_PROGRESS,
    28 InvalidCommitOffsetSize RD_KAFKA_RESP_ERR_INVALID_COMMIT_OFFSET_SIZE,
    29 TopicAuthorizationFailed RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED,
    30 GroupAuthorizationFailed RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED,
    31 ClusterAuthorizationFailed RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED,
    32 InvalidTimestamp RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP,
    33 UnsupportedSASLMechanism RD_KAFKA_RESP_ERR_UNSUPPORTED_SASL_MECHANISM,
    34 IllegalSASLState RD_KAFKA_RESP_ERR_ILLEGAL_SASL_STATE,
    35 UnsupportedVersion RD_KAFKA_RESP_ERR_UNSUPPORTED_VERSION,
    36 TopicAlreadyExists RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS,
    37 InvalidPartitions RD_KAFKA_RESP_ERR_INVALID_PARTITIONS,
    38 InvalidReplicationFactor RD_KAFKA_RESP_ERR_INVALID_REPLICATION_FACTOR,
    39 InvalidReplicaAssignment RD_KAFKA_RESP_ERR_INVALID_REPLICA_ASSIGNMENT,
    40 InvalidConfig RD_KAFKA_RESP_ERR_INVALID_CONFIG,
    41 NotController RD_KAFKA_RESP_ERR_NOT_CONTROLLER,
    42 InvalidRequest RD_KAFKA_RESP_ERR_INVALID_REQUEST,
    43 UnsupportedForMessageFormat RD_KAFKA_RESP_ERR_UNSUPPORTED_FOR_MESSAGE_FORMAT,
    44 PolicyViolation RD_KAFKA_RESP_ERR_POLICY_VIOLATION,
    45 OutOfOrderSequenceNumber RD_KAFKA_RESP_ERR_OUT_OF_ORDER_SEQUENCE_NUMBER,
    46 DuplicateSequenceNumber RD_KAFKA_RESP_ERR_DUPLICATE_SEQUENCE_NUMBER,
    47 InvalidProducerEpoch RD_KAFKA_RESP_ERR_INVALID_PRODUCER_EPOCH,
    48 InvalidTransactionalState RD_KAFKA_RESP_ERR_INVALID_TXN_STATE,
    49 InvalidProducerIdMapping RD_KAFKA_RESP_ERR_INVALID_PRODUCER_ID_MAPPING,
    50 InvalidTransactionTimeout RD_KAFKA_RESP_ERR_INVALID_TRANSACTION_TIMEOUT,
    51 ConcurrentTransactions RD_KAFKA_RESP_ERR_CONCURRENT_TRANSACTIONS,
    52 TransactionCoordinatorFenced RD_KAFKA_RESP_ERR_TRANSACTION_COORDINATOR_FENCED,
    53 TransactionalIdAuthorizationFailed RD_KAFKA_RESP_ERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    54 SecurityDisabled RD_KAFKA_RESP_ERR_SECURITY_DISABLED,
    55 OperationNotAttempted RD_KAFKA_RESP_ERR_OPERATION_NOT_ATTEMPTED,
    56 KafkaStorageError RD_KAFKA_RESP_ERR_KAFKA_STORAGE_ERROR,
    57 LogDirNotFound RD_KAFKA_RESP_ERR_LOG_DIR_NOT_FOUND,
    58 SaslAuthenticationFailed RD_KAFKA_RESP_ERR_SASL_AUTHENTICATION_FAILED,
    59 UnknownProducerId RD_KAFKA_RESP_ERR_UNKNOWN_PRODUCER_ID,
    60 ReassignmentInProgress RD_KAFKA_RESP_ERR_REASSIGNMENT_IN_PROGRESS,
    61 DelegationTokenAuthDisabled RD_KAFKA_RESP_ERR_DELEGATION_TOKEN_AUTH_DISABLED,
    62 DelegationTokenNotFound RD_KAFKA_RESP_ERR_DELEGATION_TOKEN_NOT_FOUND,
    63 DelegationTokenOwnerMismatch RD_KAFKA_RESP_ERR_DELEGATION_TOKEN_OWNER_MISMATCH,
    64 DelegationTokenRequestNotAllowed RD_KAFKA_RESP_ERR_DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
    65 DelegationTokenAuthorizationFailed RD_KAFKA_RESP_ERR_DELEGATION_TOKEN_AUTHORIZATION_FAILED,
    66 DelegationTokenExpired RD_KAFKA_RESP_ERR_DELEGATION_TOKEN_EXPIRED,
    67 InvalidPrincipalType RD_KAFKA_RESP_ERR_INVALID_PRINCIPAL_TYPE,
    68 NonEmptyGroup RD_KAFKA_RESP_ERR_NON_EMPTY_GROUP,
    69 GroupIdNotFound RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND,
    70 FetchSessionIdNotFound RD_KAFKA_RESP_ERR_FETCH_SESSION_ID_NOT_FOUND,
    71 InvalidFetchSessionEpoch RD_KAFKA_RESP_ERR_INVALID_FETCH_SESSION_EPOCH,
    72 ListenerNotFound RD_KAFKA_RESP_ERR_LISTENER_NOT_FOUND,
    73 TopicDeletionDisabled RD_KAFKA_RESP_ERR_TOPIC_DELETION_DISABLED,
    74 FencedLeaderEpoch RD_KAFKA_RESP_ERR_FENCED_LEADER_EPOCH,
    75 UnknownLeaderEpoch RD_KAFKA_RESP_ERR_UNKNOWN_LEADER_EPOCH,
    76 UnsupportedCompressionType RD_KAFKA_RESP_ERR_UNSUPPORTED_COMPRESSION_TYPE,
    77 StaleBrokerEpoch RD_KAFKA_RESP_ERR_STALE_BROKER_EPOCH,
    78 OffsetNotAvailable RD_KAFKA_RESP_ERR_OFFSET_NOT_AVAILABLE,
    79 MemberIdRequired RD_KAFKA_RESP_ERR_MEMBER_ID_REQUIRED,
    80 PreferredLeaderNotAvailable RD_KAFKA_RESP_ERR_PREFERRED_LEADER_NOT_AVAILABLE,
    81 GroupMaxSizeReached RD_KAFKA_RESP_ERR_GROUP_MAX_SIZE_REACHED,
    82 FencedInstanceId RD_KAFKA_RESP_ERR_FENCED_INSTANCE_ID,
    83 EligibleLeadersNotAvailable RD_KAFKA_RESP_ERR_ELIGIBLE_LEADERS_NOT_AVAILABLE,
    84 ElectionNotNeeded RD_KAFKA_RESP_ERR_ELECTION_NOT_NEEDED,
    85 NoReassignmentInProgress RD_KAFKA_RESP_ERR_NO_REASSIGNMENT_IN_PROGRESS,
    86 GroupSubscribedToTopic RD_KAFKA_RESP_ERR_GROUP_SUBSCRIBED_TO_TOPIC,
    87 InvalidRecord RD_KAFKA_RESP_ERR_INVALID_RECORD,
    88 UnstableOffsetCommit RD_KAFKA_RESP_ERR_UNSTABLE_OFFSET_COMMIT,
    89 ThrottlingQuotaExceeded RD_KAFKA_RESP_ERR_THROTTLING_QUOTA_EXCEEDED,
    90 ProducerFenced RD_KAFKA_RESP_ERR_PRODUCER_FENCED,
    91 ResourceNotFound RD_KAFKA_RESP_ERR_RESOURCE_NOT_FOUND,
    92 DuplicateResource RD_KAFKA_RESP_ERR_DUPLICATE_RESOURCE,
    93 UnacceptableCredential RD_KAFKA_RESP_ERR_UNACCEPTABLE_CREDENTIAL,
    94 InconsistentVoterSet RD_KAFKA_RESP_ERR_INCONSISTENT_VOTER_SET,
    95 InvalidUpdateVersion RD_KAFKA_RESP_ERR_INVALID_UPDATE_VERSION,
    96 FeatureUpdateFailed RD_KAFKA_RESP_ERR_FEATURE_UPDATE_FAILED,
    97 PrincipalDeserializationFailure RD_KAFKA_RESP_ERR_PRINCIPAL_DESERIALIZATION_FAILURE,
    100 UnknownTopicId RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_ID,
    103 InconsistentTopicId RD_KAFKA_RESP_ERR_INCONSISTENT_TOPIC_ID,
    110 FencedMemberEpoch RD_KAFKA_RESP_ERR_FENCED_MEMBER_EPOCH,
    111 UnreleasedInstanceId RD_KAFKA_RESP_ERR_UNRELEASED_INSTANCE_ID,
    112 UnsupportedAssignor RD_KAFKA_RESP_ERR_UNSUPPORTED_ASSIGNOR,
    113 StaleMemberEpoch RD_KAFKA_RESP_ERR_STALE_MEMBER_EPOCH,
    114 MismatchedEndpointType RD_KAFKA_RESP_ERR_MISMATCHED_ENDPOINT_TYPE,
    115 UnsupportedEndpointType RD_KAFKA_RESP_ERR_UNSUPPORTED_ENDPOINT_TYPE,
    116 UnknownControllerId RD_KAFKA_RESP_ERR_UNKNOWN_CONTROLLER_ID,
    117 UnknownSubscriptionId RD_KAFKA_RESP_ERR_UNKNOWN_SUBSCRIPTION_ID,
    118 TelemetryTooLarge RD_KAFKA_RESP_ERR_TELEMETRY_TOO_LARGE,
    119 InvalidRegistration RD_KAFKA_RESP_ERR_INVALID_REGISTRATION,
    120 TransactionAbortable RD_KAFKA_RESP_ERR_TRANSACTION_ABORTABLE,
    121 InvalidRecordState RD_KAFKA_RESP_ERR_INVALID_RECORD_STATE,
    122 ShareSessionNotFound RD_KAFKA_RESP_ERR_SHARE_SESSION_NOT_FOUND,
    123 InvalidShareSessionEpoch RD_KAFKA_RESP_ERR_INVALID_SHARE_SESSION_EPOCH,
    124 FencedStateEpoch RD_KAFKA_RESP_ERR_FENCED_STATE_EPOCH,
    125 InvalidVoterKey RD_KAFKA_RESP_ERR_INVALID_VOTER_KEY,
    126 DuplicateVoter RD_KAFKA_RESP_ERR_DUPLICATE_VOTER,
    127 VoterNotFound RD_KAFKA_RESP_ERR_VOTER_NOT_FOUND,
    128 InvalidRegularExpression RD_KAFKA_RESP_ERR_INVALID_REGULAR_EXPRESSION,
    129 RebootstrapRequired RD_KAFKA_RESP_ERR_REBOOTSTRAP_REQUIRED,
    130 StreamsInvalidTopology RD_KAFKA_RESP_ERR_STREAMS_INVALID_TOPOLOGY,
    131 StreamsInvalidTopologyEpoch RD_KAFKA_RESP_ERR_STREAMS_INVALID_TOPOLOGY_EPOCH,
    132 StreamsTopologyFenced RD_KAFKA_RESP_ERR_STREAMS_TOPOLOGY_FENCED,
    133 ShareSessionLimitReached RD_KAFKA_RESP_ERR_SHARE_SESSION_LIMIT_REACHED,
    134 EndAll RD_KAFKA_RESP_ERR_END_ALL,
}

package tenancy

import (
	"google.golang.org/protobuf/proto"

	"strake/proto/pb"
)

// rule checks a confined caller's request. It may narrow the request, or answer it.
type rule func(*call, proto.Message) error

// rules has the RPCs that a confined caller may use. The table is immutable.
var rules = map[string]rule{
	pb.Meta_Status_FullMethodName:      unchecked, // its handler calls Of
	pb.Meta_ListEvents_FullMethodName:  unchecked, // its handler calls Of
	pb.Meta_ListClasses_FullMethodName: unchecked,
	pb.Trust_GetTrust_FullMethodName:   unchecked,
	pb.Tokens_GetTokens_FullMethodName: unchecked, // its handler decides for each volume

	pb.Trust_GetUserCertificate_FullMethodName: unchecked, // its handler calls Of

	pb.Meta_OpenSession_FullMethodName:   unchecked, // its handler calls Of
	pb.Meta_KeepSession_FullMethodName:   all(ownSession, ownJob),
	pb.Meta_CloseSession_FullMethodName:  all(ownSession, ownJob),
	pb.Meta_CloseSnapshot_FullMethodName: ownSession,

	pb.Meta_CreateVolume_FullMethodName:   typed((*call).createVolume),
	pb.Meta_ListVolumes_FullMethodName:    typed((*call).listVolumes),
	pb.Meta_GetVolume_FullMethodName:      ownVolume,
	pb.Meta_ExplainVolume_FullMethodName:  ownVolume,
	pb.Meta_OpenVolume_FullMethodName:     ownVolume,
	pb.Meta_ResizeVolume_FullMethodName:   ownVolume,
	pb.Meta_RemoveVolume_FullMethodName:   ownVolume,
	pb.Meta_UndeleteVolume_FullMethodName: ownVolume,
	pb.Meta_RollbackVolume_FullMethodName: ownVolume,
	pb.Meta_FlattenVolume_FullMethodName:  ownVolume,
	pb.Tiers_MoveVolume_FullMethodName:    ownVolume,

	pb.Meta_CreateSnapshots_FullMethodName: ownVolume,
	pb.Meta_RemoveSnapshot_FullMethodName:  ownVolume,
	pb.Meta_HoldTag_FullMethodName:         ownVolume,
	pb.Meta_MarkTagReady_FullMethodName:    typed((*call).markTagReady),
	pb.Meta_ListSnapshots_FullMethodName:   typed((*call).listSnapshots),
	pb.Meta_GetSnapshot_FullMethodName:     typed((*call).getSnapshot),
	pb.Meta_OpenSnapshot_FullMethodName:    all(typed((*call).openSnapshot), ownSession),
	pb.Meta_CloneVolume_FullMethodName:     typed((*call).cloneVolume),

	pb.Space_ReserveSpace_FullMethodName:       ownVolume,
	pb.Space_GetImportAdmission_FullMethodName: ownVolume,
	pb.Space_GetCellSettings_FullMethodName:    unchecked,

	// A writer's calls only compare their session with the holder of the caller's own volume.
	pb.Meta_AcquireLease_FullMethodName:      all(ownVolume, ownSession),
	pb.Meta_ReleaseLease_FullMethodName:      ownVolume,
	pb.Meta_AllocateSegments_FullMethodName:  ownVolume,
	pb.Meta_RequestMove_FullMethodName:       ownVolume,
	pb.Meta_AnswerBarrier_FullMethodName:     ownVolume,
	pb.Meta_ReportBlocked_FullMethodName:     ownVolume,
	pb.Space_ReportSpace_FullMethodName:      ownVolume,
	pb.Space_ListHeldSegments_FullMethodName: ownVolume,
	pb.Space_GetSnapshotMap_FullMethodName:   ownVolume,
	pb.Meta_ListSegments_FullMethodName:      ownVolume,
	pb.Meta_SealSegments_FullMethodName:      all(ownVolume, typed((*call).sealSegments)),
	pb.Meta_CloseEpoch_FullMethodName:        all(ownVolume, typed((*call).closeEpoch)),
	pb.Meta_RecordRoot_FullMethodName:        all(ownVolume, typed((*call).recordRoot)),
	pb.Meta_GetSegments_FullMethodName:       typed((*call).getSegments),
	pb.Meta_ReportShards_FullMethodName:      typed((*call).reportShards),

	pb.Meta_Reserve_FullMethodName:          all(ownJob, typed((*call).reserve)),
	pb.Meta_RenewReservation_FullMethodName: all(ownJob, grantedJob),
	pb.Meta_EndReservation_FullMethodName:   all(ownJob, grantedJob),
	pb.Meta_ListReservations_FullMethodName: all(ownJob, grantedJob),

	// These handlers look for IDs only within the request's tenant.
	pb.Archives_EvictTag_FullMethodName:       ownVolume,
	pb.Archives_CancelEviction_FullMethodName: ownVolume,
	pb.Archives_AdoptSnapshot_FullMethodName:  ownVolume,
	pb.Archives_RequestStaging_FullMethodName: typed((*call).stageTag),
	pb.Archives_GetStaging_FullMethodName:     typed((*call).stageTag),

	pb.Tenants_GetTenant_FullMethodName:      ownTenant,
	pb.Tenants_ListAudit_FullMethodName:      ownTenant,
	pb.Tenants_ShareTag_FullMethodName:       ownVolume,
	pb.Tenants_ListTenants_FullMethodName:    unchecked, // its handler calls Of
	pb.Tenants_ListSharedTags_FullMethodName: unchecked, // its handler calls Of
}

// unchecked is the rule of a request that names nothing, or whose handler checks what it names.
func unchecked(*call, proto.Message) error { return nil }

// typed makes a rule of a method that takes one type of request.
func typed[R proto.Message](check func(*call, R) error) rule {
	return func(c *call, request proto.Message) error { return check(c, request.(R)) }
}

// all applies rules in order.
func all(list ...rule) rule {
	return func(c *call, request proto.Message) error {
		for _, check := range list {
			if err := check(c, request); err != nil {
				return err
			}
		}
		return nil
	}
}

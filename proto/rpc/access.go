package rpc

import (
	"google.golang.org/grpc/health/grpc_health_v1"

	"strake/internal/identity"
	"strake/proto/pb"
)

// Sets of callers.
const (
	admins = identity.Admin
	// users open volumes. Chunk servers do so to recover and clean them. The handlers check
	// the tenant.
	users = admins | identity.Client | identity.Node | identity.Chunk
	// members have any valid certificate.
	members = users | identity.Meta | identity.Monitor
	// anyone includes peers without a certificate.
	anyone = ^identity.Role(0)
)

// rule says who may call some methods, and which role the server must have.
type rule struct {
	server, callers identity.Role
	methods         []string
}

// access has a row for every method of every service. A method without one is refused,
// except in a cell without TLS.
var access = []rule{
	{identity.Servers, anyone, []string{grpc_health_v1.Health_Check_FullMethodName}},

	// The token, or the certificate in the request, authenticates these.
	{identity.Meta, anyone, []string{pb.Issuer_Join_FullMethodName, pb.Issuer_RenewCertificate_FullMethodName}},
	{identity.Meta, admins, []string{
		pb.Issuer_CreateJoinToken_FullMethodName, pb.Trust_RevokeCertificates_FullMethodName, pb.Trust_RotateCA_FullMethodName,
		pb.Trust_ListHolders_FullMethodName,
	}},
	{identity.Meta, admins | identity.Node, []string{pb.Trust_GetUserCertificate_FullMethodName}},
	{identity.Meta, identity.Meta, []string{pb.Issuer_InstallCA_FullMethodName}},

	{identity.Meta, members, []string{pb.Meta_Peek_FullMethodName, pb.Meta_Status_FullMethodName, pb.Trust_GetTrust_FullMethodName}},
	{identity.Meta, admins, []string{pb.Tenants_CreateTenant_FullMethodName, pb.Tenants_SetTenant_FullMethodName, pb.Tenants_RemoveTenant_FullMethodName}},
	{identity.Meta, admins | identity.Client, []string{pb.Tenants_ListAudit_FullMethodName, pb.Meta_ListEvents_FullMethodName}},
	{identity.Meta, admins | identity.Client | identity.Node, []string{
		pb.Tenants_GetTenant_FullMethodName, pb.Tenants_ListTenants_FullMethodName,
		pb.Tenants_ShareTag_FullMethodName, pb.Tenants_ListSharedTags_FullMethodName,
	}},
	{identity.Meta, admins, []string{
		pb.Meta_AddMember_FullMethodName, pb.Meta_RemoveMember_FullMethodName, pb.Meta_Backup_FullMethodName,
		pb.Meta_RebuildStatus_FullMethodName, pb.Meta_Rebalance_FullMethodName,
		pb.Meta_ChangeDevices_FullMethodName, pb.Meta_MayChangeDevices_FullMethodName,
		pb.Meta_RemoveServer_FullMethodName, pb.Meta_MayRemoveServer_FullMethodName,
		pb.Meta_SetClass_FullMethodName, pb.Meta_RemoveClass_FullMethodName,
		pb.Space_ReleaseEmergencyReserve_FullMethodName, pb.Space_SetCellSettings_FullMethodName,
	}},
	{identity.Meta, users, []string{pb.Annotations_GetAnnotation_FullMethodName}},
	{identity.Meta, admins, []string{pb.Annotations_ListAnnotations_FullMethodName, pb.Annotations_SetAnnotation_FullMethodName}},
	{identity.Meta, identity.Chunk, []string{
		pb.Meta_CheckDevices_FullMethodName, pb.Meta_RegisterServer_FullMethodName, pb.Meta_Heartbeat_FullMethodName,
		pb.Meta_CheckShards_FullMethodName, pb.Meta_OfferShard_FullMethodName, pb.Trust_RestoreRevocations_FullMethodName,
	}},
	{identity.Meta, users, []string{
		pb.Meta_ListServers_FullMethodName, pb.Meta_ListClasses_FullMethodName,
		pb.Meta_OpenSession_FullMethodName, pb.Meta_KeepSession_FullMethodName, pb.Meta_CloseSession_FullMethodName,
		pb.Meta_CreateVolume_FullMethodName, pb.Meta_GetVolume_FullMethodName, pb.Meta_ListVolumes_FullMethodName,
		pb.Meta_ResizeVolume_FullMethodName, pb.Meta_RemoveVolume_FullMethodName, pb.Meta_UndeleteVolume_FullMethodName,
		pb.Meta_CreateSnapshots_FullMethodName, pb.Meta_AnswerBarrier_FullMethodName, pb.Meta_ListSnapshots_FullMethodName,
		pb.Meta_GetSnapshot_FullMethodName, pb.Meta_RemoveSnapshot_FullMethodName, pb.Meta_OpenSnapshot_FullMethodName,
		pb.Meta_CloseSnapshot_FullMethodName, pb.Meta_CloneVolume_FullMethodName, pb.Meta_RollbackVolume_FullMethodName,
		pb.Meta_FlattenVolume_FullMethodName, pb.Meta_HoldTag_FullMethodName, pb.Meta_MarkTagReady_FullMethodName,
		pb.Tiers_MoveVolume_FullMethodName,
		pb.Meta_OpenVolume_FullMethodName, pb.Meta_AcquireLease_FullMethodName, pb.Meta_ReleaseLease_FullMethodName,
		pb.Meta_AllocateSegments_FullMethodName, pb.Meta_SealSegments_FullMethodName, pb.Meta_CloseEpoch_FullMethodName,
		pb.Meta_RecordRoot_FullMethodName, pb.Meta_RequestMove_FullMethodName, pb.Meta_GetSegments_FullMethodName,
		pb.Meta_ListSegments_FullMethodName, pb.Meta_ReportShards_FullMethodName, pb.Meta_ReportBlocked_FullMethodName,
		pb.Meta_Reserve_FullMethodName, pb.Meta_RenewReservation_FullMethodName, pb.Meta_EndReservation_FullMethodName,
		pb.Meta_ListReservations_FullMethodName, pb.Meta_ExplainVolume_FullMethodName,
		pb.Space_ReportSpace_FullMethodName, pb.Space_ListHeldSegments_FullMethodName, pb.Space_GetSnapshotMap_FullMethodName,
		pb.Space_ReserveSpace_FullMethodName, pb.Space_GetImportAdmission_FullMethodName, pb.Space_GetCellSettings_FullMethodName,
	}},
	{identity.Meta, users, []string{
		pb.Archives_EvictTag_FullMethodName, pb.Archives_CancelEviction_FullMethodName, pb.Archives_AdoptSnapshot_FullMethodName,
		pb.Archives_RequestStaging_FullMethodName, pb.Archives_GetStaging_FullMethodName,
	}},
	{identity.Meta, admins, []string{pb.Archives_SetPolicy_FullMethodName, pb.Archives_RemovePolicy_FullMethodName, pb.Archives_GetPolicyStore_FullMethodName}},
	{identity.Meta, admins | identity.Chunk, []string{pb.Archives_ListPolicies_FullMethodName}},

	{identity.Chunk, identity.Meta, []string{
		pb.Chunk_CreateShards_FullMethodName, pb.Chunk_Finalize_FullMethodName, pb.Chunk_DeleteShards_FullMethodName,
		pb.Chunk_RecoverVolume_FullMethodName, pb.Chunk_DigestTag_FullMethodName, pb.Chunk_CleanVolume_FullMethodName,
		pb.Chunk_RebuildShards_FullMethodName, pb.ArchiveJobs_RunArchiveJob_FullMethodName,
	}},
	{identity.Chunk, admins | identity.Meta, []string{
		pb.Chunk_StatShards_FullMethodName, pb.Chunk_Scrub_FullMethodName, pb.Chunk_Calibrate_FullMethodName,
		pb.Chunk_ChunkStatus_FullMethodName,
	}},
	{identity.Chunk, users, []string{pb.Chunk_Fence_FullMethodName}}, // the handler checks the block token
	{identity.Meta, users, []string{pb.Tokens_GetTokens_FullMethodName}},
}

import MapArchive
import MonitorBackup

/// All commands that administrators type and a monitor answers, in the order in which help shows them.
package enum ClusterCommands {
    package static let all: [any ClusterCommand.Type] =
        [
            StatusCommands.Status.self, OverviewCommands.Show.self, HealthCommands.Health.self,
            HealthCommands.InDetail.self,
            HealthCommands.Mute.self, HealthCommands.Unmute.self, LogCommands.Last.self, LogCommands.Write.self,

            SettingCommands.Change.self, SettingCommands.Get.self, SettingCommands.Dump.self, SettingCommands.Show.self,
            SettingCommands.Remove.self, SettingCommands.List.self, SettingCommands.Help.self,
            SettingCommands.History.self, ClientConfiguration.Show.self,

            StatusCommands.Monitors.self,
            MonCommands.Dump.self, MonCommands.ShowQuorum.self, MonCommands.Add.self,
            MonCommands.Remove.self, CephDaemonReports.OkToStop.self, CephDaemonReports.TimeSync.self,
            SpaceCommands.Free.self, InventoryCommands.Versions.self, InventoryCommands.ClusterID.self,

            CrashCommands.List.self, CrashCommands.ListNew.self, CrashCommands.Count.self, CrashCommands.Archive.self,
            CrashCommands.ArchiveAll.self, CrashCommands.Remove.self, CrashCommands.Prune.self,

            GatewayCommands.List.self, GatewayCommands.Remove.self, DaemonCommands.List.self,
            HostCommands.List.self, HostLocation.Locate.self, DiskCommands.List.self,
            DiskKeyCommands.List.self, DiskKeyCommands.Export.self, DiskKeyCommands.Import.self,
            DiskKeyCommands.Remove.self,
            MaintenanceLockCommands.Show.self, MaintenanceLockCommands.End.self,

            HierarchyCommands.Tree.self, OSDCommands.List.self, OSDCommands.Stat.self, OSDCommands.Dump.self,
            HierarchyCommands.Subtree.self, CephOSDReports.Status.self, CephOSDReports.ListSubtree.self,
            HierarchyCommands.Usage.self, PGCommands.MapObject.self, OSDCommands.In.self, OSDCommands.Out.self,
            OSDCommands.Down.self, OSDCommands.Remove.self, OSDCommands.Purge.self, OSDSafety.Lost.self,
            OSDSafety.OkToStop.self, OSDSafety.SafeToDestroy.self, OSDCommands.Reweight.self,
            OSDCommands.PrimaryAffinity.self, OSDCommands.ClearRepairs.self, UpmapCommands.SetItems.self,
            UpmapCommands.RemoveItems.self,
            RuleCommands.GetOSDMap.self, RuleCommands.GetMap.self, RuleCommands.SetMap.self,

            InventoryCommands.Find.self, InventoryCommands.Metadata.self, PerformanceCommands.Show.self,
            PerformanceCommands.Backlogs.self,
            FlagCommands.SetFlag.self, FlagCommands.UnsetFlag.self, FlagCommands.Pause.self, FlagCommands.Unpause.self,
            NoOutCommands.Add.self, NoOutCommands.Remove.self, NoOutCommands.SetGroup.self,
            NoOutCommands.UnsetGroup.self,

            BlocklistCommands.Add.self, BlocklistCommands.Remove.self, BlocklistCommands.Clear.self,
            BlocklistCommands.List.self, BlocklistCommands.AddRange.self, BlocklistCommands.RemoveRange.self,

            CRUSHCommands.AddBucket.self, CRUSHCommands.Add.self, CRUSHCommands.SetLocation.self,
            CRUSHCommands.Move.self,
            CRUSHCommands.Reweight.self, CRUSHCommands.Remove.self, CRUSHCommands.SetClass.self,
            CRUSHCommands.RemoveClass.self, CRUSHCommands.Classes.self, CRUSHCommands.ClassMembers.self,
            CephCRUSHReports.List.self, CephCRUSHReports.ShowClass.self, CephCRUSHReports.Rename.self,
            CephCRUSHReports.ReweightBelow.self,
            CephMapReports.CRUSHDump.self,
            HierarchyCommands.CRUSHTree.self, CRUSHCommands.AdoptTunables.self, CRUSHCommands.ShowTunables.self,
            RuleCommands.CreateReplicated.self, RuleCommands.List.self, RuleCommands.Dump.self,
            RuleCommands.Remove.self, ErasurePools.CreateRule.self,

            ErasureProfileCommands.CommandGroup.self, ErasureProfileCommands.Change.self,
            ErasureProfileCommands.Get.self,
            ErasureProfileCommands.List.self, ErasureProfileCommands.Remove.self,

            PoolCommands.Create.self, PoolCommands.Initialize.self, PoolApplicationCommands.Enable.self,
            PoolApplicationCommands.Disable.self, PoolApplicationCommands.Get.self,
            PoolApplicationCommands.SetValue.self,
            PoolApplicationCommands.RemoveValue.self,
            PoolCommands.List.self, PoolCommands.Get.self, PoolCommands.SetVariable.self,
            FlagCommands.UnsetPoolFlag.self, PoolCommands.Rename.self,
            PoolCommands.Delete.self, QuotaCommands.Change.self, QuotaCommands.Show.self,

            PGCommands.Stat.self, PGCommands.Dump.self, CephPGReports.Map.self, CephPGReports.Stuck.self,

            AuthCommands.List.self, AuthCommands.Get.self, AuthCommands.Export.self, AuthCommands.PrintKey.self,
            AuthCommands.Add.self, AuthCommands.GetOrCreate.self, AuthCommands.GetOrCreateKey.self,
            AuthCommands.SetCapabilities.self, AuthCommands.Rotate.self, AuthCommands.Remove.self,
            AuthCommands.Import.self,
            InvitationCommands.Invite.self,

            KeyValueCommands.Put.self, KeyValueCommands.Get.self, KeyValueCommands.Remove.self,
            KeyValueCommands.Exists.self, KeyValueCommands.List.self, KeyValueCommands.Dump.self,

            ObjectSpace.Free.self, PoolTraffic.Names.self, PoolTraffic.Stats.self, PoolScaling.Status.self,
            BalancerCommands.Status.self, BalancerCommands.On.self, BalancerCommands.Off.self,
            BalancerCommands.Mode.self,
            CephDaemonReports.Nodes.self, CephDaemonReports.WholeReport.self, CephDaemonReports.Version.self,
        ] + FileSystemCommands.all + FileSystemReports.all + SubvolumeCommands.all + SubvolumeKeyCommands.all
        + StretchCommands.all + NVMeCommands.all + WebhookCommands.all + ofScripts

    /// Commands that only scripts for Ceph use.
    private static let ofScripts: [any ClusterCommand.Type] = [
        CephMapReports.Info.self, CephOSDReports.Utilization.self, CephOSDReports.ReweightByUtilization.self,
        CephOSDReports.GetMaxOSD.self,
        CephOSDReports.Count.self, CephOSDReports.Versions.self, CephOSDReports.BlockedBy.self,
        CephOSDReports.NUMAStatus.self,
        CephOSDReports.SetFull.self,
        CephOSDReports.SetNearFull.self, CephOSDReports.SetBackfillFull.self, CephOSDReports.RequireRelease.self,
        CephOSDReports.RequireClients.self, CephOSDReports.ShowClients.self, CephOSDReports.Destroy.self,
        CephOSDReports.CreateOSD.self,
        CephCRUSHReports.ShowTunable.self, CephCRUSHReports.WeightSets.self, RuleCommands.CreateSimple.self,
        CephPGReports.Prioritize.self, CephPGReports.Debug.self,

        CephDaemonReports.MonitorMetadata.self, CephDaemonReports.MonitorFeatures.self,
        CephDaemonReports.OkToRemove.self,
        CephDaemonReports.MonitorVersions.self,
        CephDaemonReports.ManagerStat.self,
        CephDaemonReports.ManagerDump.self, CephDaemonReports.Modules.self, CephDaemonReports.EnableModule.self,
        CephDaemonReports.DisableModule.self, CephDaemonReports.ManagerVersions.self, CephDaemonReports.Features.self,

        CephConstantReports.Devices.self,
        CephConstantReports.Services.self, CephConstantReports.ServiceStatus.self,
        CephConstantReports.ManagerServices.self, CephDaemonReports.ManagerMetadata.self,
        CephConstantReports.Progress.self,
        CephConstantReports.ProgressData.self, CephConstantReports.Telemetry.self,
        CephConstantReports.Orchestrator.self,
    ]

    /// Commands that Ceph's tools send to monitors, and that `nacre` composes itself.
    package static let ofPeers: [any ClusterCommand.Type] = [
        CephPGReports.List.self, CephPGReports.ListByPool.self, CephPGReports.ListByOSD.self,
        CephPGReports.ListByPrimary.self, CrashCommands.Info.self,
    ]

    /// Commands that only programs send, or that take several requests. They have no text output here.
    package static let others: [String: any CommandHandler.Type] = [
        "tell": CephTellReports.Query.self,
        "osd new": OSDCommands.Register.self,
        "log": LogCommands.Append.self,
        "auth monitor": MonCommands.Bootstrap.self,
        "gateway report": GatewayCommands.ReceiveReport.self,
        "schedule report": ScheduleCommands.ReceiveReport.self,
        CrashReport.postCommand: CrashCommands.Post.self,
        "daemon report": ServiceCommands.Placeholder.self,
        "client unreachable": ServiceCommands.Placeholder.self,
        "osd exited": ServiceCommands.Placeholder.self,
        "mds beacon": ServiceCommands.Placeholder.self,
        "mds call": ServiceCommands.Placeholder.self,
        "service report": ServiceCommands.Placeholder.self,
        ServiceReport.neededCommand: ServiceCommands.ListNeeded.self,
        "backup target add": BackupTargetCommands.Add.self,
        "backup target set": BackupTargetCommands.Change.self,
        "backup target rm": BackupTargetCommands.Remove.self,
        "backup target ls": BackupTargetCommands.List.self,
        BackupTargetRecord.fetchCommand: BackupTargetCommands.Fetch.self,
        "backup schedule add": BackupScheduleCommands.Add.self,
        "backup schedule rm": BackupScheduleCommands.Remove.self,
        "backup schedule ls": BackupScheduleCommands.List.self,
        MonitorBackup.command: RebuildCommands.Backup.self,
        MonitorBackupSchedule.fetchCommand: RebuildCommands.ScheduledBackup.self,
        MonitorBackupSchedule.setCommand: RebuildCommands.SetSchedule.self,
        MonitorBackupSchedule.removeCommand: RebuildCommands.RemoveSchedule.self,
        MonitorBackupSchedule.listCommand: RebuildCommands.ListSchedules.self,
        MonitorGeneration.command: RebuildCommands.Generation.self,
        "auth readmit": RebuildCommands.Readmit.self,
        AccessQuery.command: ClientAccess.Query.self,
        UndoRequest.period: UndoCommands.Period.self,
        UndoRequest.status: UndoCommands.Status.self,
        UndoRequest.restorePool: UndoCommands.RestorePool.self,
        UndoRequest.forgetPool: UndoCommands.ForgetPool.self,
        UndoRequest.giveUp: UndoCommands.GiveUp.self,
        UndoRequest.space: UndoCommands.ReceiveSpace.self,
        "time confirm": ScheduleCommands.ConfirmTime.self,
        "osd images": PerformanceCommands.ImageUse.self,
        "host drain": HostCommands.Drain.self,
        "host rm": HostCommands.Remove.self,
        "host keys": HostKeys.Renew.self,
        "disk report": DiskCommands.ReceiveReport.self,
        "disk drain": DiskCommands.Drain.self,
        "disk key create": DiskKeyCommands.Create.self,
        "disk key get": DiskKeyCommands.Get.self,
        NVMeRequest.gateways: NVMeCommands.ListGateways.self,
        NVMeRequest.host: NVMeCommands.GetHost.self,
        NVMeRequest.keys: NVMeKeyCommands.Fetch.self,
        NVMeRequest.admit: NVMeCommands.Admit.self,
        NVMeRequest.forget: NVMeCommands.Forget.self,
        "dashboard enable": DashboardCommands.Enable.self,
        "dashboard disable": DashboardCommands.Disable.self,
        "dashboard get": DashboardCommands.Get.self,
        "dashboard user set": DashboardCommands.SetUser.self,
        "dashboard user rm": DashboardCommands.RemoveUser.self,
        "dashboard user ls": DashboardCommands.ListUsers.self,
        "dashboard audit": AuditCommands.Entry.self,
        "dashboard job": AuditCommands.Job.self,
        AuditedStep.command: AuditCommands.Step.self,
        "turn take": MaintenanceLockCommands.Take.self,
        "osd balance": UpmapCommands.Balance.self,
        "auth prepare": AccessCommands.Prepare.self,
        "auth join": InvitationCommands.Join.self,
        "auth volunteer": InvitationCommands.JoinMonitor.self,
        "auth require": AccessCommands.Require.self,
        "auth release": AccessCommands.Release.self,
        "osd pool selfmanaged-snap create": SnapshotCommands.Create.self,
        "osd pool selfmanaged-snap rm": SnapshotCommands.Remove.self,
    ]
}

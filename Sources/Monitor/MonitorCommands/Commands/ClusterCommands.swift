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
            MonCommands.Remove.self, ScriptDaemons.OkToStop.self, ScriptDaemons.TimeSync.self,
            SpaceCommands.Free.self, InventoryCommands.Versions.self, InventoryCommands.ClusterID.self,

            GatewayCommands.List.self, GatewayCommands.Remove.self,
            HostCommands.List.self,
            TurnCommands.Show.self, TurnCommands.End.self,

            HierarchyCommands.Tree.self, OSDCommands.List.self, OSDCommands.Stat.self, OSDCommands.Dump.self,
            HierarchyCommands.Subtree.self, ScriptOSDs.Status.self, ScriptOSDs.Below.self,
            HierarchyCommands.Usage.self, GroupCommands.MapObject.self, OSDCommands.In.self, OSDCommands.Out.self,
            OSDCommands.Down.self, OSDCommands.Remove.self, OSDCommands.Purge.self, OSDSafety.Lost.self,
            OSDSafety.OkToStop.self, OSDSafety.SafeToDestroy.self, OSDCommands.Reweight.self,
            OSDCommands.PrimaryAffinity.self, OSDCommands.ClearRepairs.self, UpmapCommands.SetItems.self,
            UpmapCommands.RemoveItems.self,
            RuleCommands.GetOSDMap.self, RuleCommands.GetMap.self, RuleCommands.SetMap.self,

            InventoryCommands.Find.self, InventoryCommands.Metadata.self, PerformanceCommands.Show.self,
            FlagCommands.Raise.self, FlagCommands.Lower.self, FlagCommands.Pause.self, FlagCommands.Unpause.self,
            KeptIn.Add.self, KeptIn.Remove.self, KeptIn.Group.self, KeptIn.Ungroup.self,

            BlocklistCommands.Add.self, BlocklistCommands.Remove.self, BlocklistCommands.Clear.self,
            BlocklistCommands.List.self, BlocklistCommands.AddRange.self, BlocklistCommands.RemoveRange.self,

            CRUSHCommands.AddBucket.self, CRUSHCommands.Add.self, CRUSHCommands.Place.self, CRUSHCommands.Move.self,
            CRUSHCommands.Reweight.self, CRUSHCommands.Remove.self, CRUSHCommands.SetClass.self,
            CRUSHCommands.RemoveClass.self, CRUSHCommands.Classes.self, CRUSHCommands.ClassMembers.self,
            ScriptCRUSH.List.self, ScriptCRUSH.ShowClass.self, ScriptCRUSH.Rename.self, ScriptCRUSH.ReweightBelow.self,
            ScriptMap.CRUSHDump.self,
            HierarchyCommands.CRUSHTree.self, CRUSHCommands.AdoptTunables.self, CRUSHCommands.ShowTunables.self,
            RuleCommands.CreateReplicated.self, RuleCommands.List.self, RuleCommands.Dump.self,
            RuleCommands.Remove.self,

            PoolCommands.Create.self, PoolCommands.Initialize.self, PoolApplicationCommands.Enable.self,
            PoolApplicationCommands.Disable.self, PoolApplicationCommands.Get.self, PoolApplicationCommands.Note.self,
            PoolApplicationCommands.Forget.self,
            PoolCommands.List.self, PoolCommands.Get.self, PoolCommands.SetVariable.self, PoolCommands.Rename.self,
            PoolCommands.Delete.self, QuotaCommands.Change.self, QuotaCommands.Show.self,

            GroupCommands.Stat.self, GroupCommands.Dump.self, ScriptGroups.Map.self, ScriptGroups.Stuck.self,

            AuthCommands.List.self, AuthCommands.Get.self, AuthCommands.Export.self, AuthCommands.PrintKey.self,
            AuthCommands.Add.self, AuthCommands.GetOrCreate.self, AuthCommands.GetOrCreateKey.self,
            AuthCommands.SetCapabilities.self, AuthCommands.Rotate.self, AuthCommands.Remove.self,
            AuthCommands.Import.self,
            InvitationCommands.Invite.self,

            KeyValueCommands.Put.self, KeyValueCommands.Get.self, KeyValueCommands.Remove.self,
            KeyValueCommands.Exists.self, KeyValueCommands.List.self, KeyValueCommands.Dump.self,

            ObjectSpace.Free.self, PoolTraffic.Names.self, PoolTraffic.Stats.self, PoolTraffic.Scaling.self,
            ScriptDaemons.Nodes.self, ScriptDaemons.WholeReport.self, ScriptDaemons.Version.self,
        ] + ofScripts

    /// Commands that only scripts for Ceph use.
    private static let ofScripts: [any ClusterCommand.Type] = [
        ScriptMap.Info.self, ScriptOSDs.Utilization.self, ScriptOSDs.Level.self, ScriptOSDs.Highest.self,
        ScriptOSDs.Count.self, ScriptOSDs.Versions.self, ScriptOSDs.BlockedBy.self, ScriptOSDs.Processors.self,
        ScriptOSDs.SetFull.self,
        ScriptOSDs.SetNearFull.self, ScriptOSDs.SetBackfillFull.self, ScriptOSDs.RequireRelease.self,
        ScriptOSDs.RequireClients.self, ScriptOSDs.ShowClients.self, ScriptOSDs.Destroy.self, ScriptOSDs.Make.self,
        ScriptCRUSH.ShowTunable.self, ScriptCRUSH.WeightSets.self, RuleCommands.CreateSimple.self,
        ScriptGroups.Hurry.self, ScriptGroups.Debug.self,

        ScriptDaemons.MonitorMetadata.self, ScriptDaemons.MonitorFeatures.self, ScriptDaemons.OkToRemove.self,
        ScriptDaemons.MonitorVersions.self,
        ScriptDaemons.ManagerStat.self,
        ScriptDaemons.ManagerDump.self, ScriptDaemons.Modules.self, ScriptDaemons.EnableModule.self,
        ScriptDaemons.DisableModule.self, ScriptDaemons.ManagerVersions.self, ScriptDaemons.Features.self,

        ScriptConstants.Crashes.self, ScriptConstants.CrashCount.self, ScriptConstants.ForgetCrashes.self,
        ScriptConstants.Devices.self, ScriptConstants.FileSystems.self, ScriptConstants.FileSystemStatus.self,
        ScriptConstants.MetadataServers.self, ScriptConstants.MetadataServerList.self,
        ScriptConstants.MetadataServerVersions.self, ScriptConstants.StopMetadataServer.self,
        ScriptConstants.Services.self, ScriptConstants.ServiceStatus.self,
        ScriptConstants.ManagerServices.self, ScriptDaemons.ManagerMetadata.self, ScriptConstants.Progress.self,
        ScriptConstants.ProgressData.self, ScriptConstants.Telemetry.self, ScriptConstants.Profiles.self,
        ScriptConstants.BalancerStatus.self, ScriptConstants.SwitchBalancer.self, ScriptConstants.Orchestrator.self,
    ]

    /// Commands that Ceph's programs ask monitors for, and that our own program composes itself.
    static let ofPeers: [any ClusterCommand.Type] = [
        ScriptGroups.List.self, ScriptGroups.ListByPool.self, ScriptGroups.ListByOSD.self,
        ScriptGroups.ListByPrimary.self,
    ]

    /// Commands that are sent by programs, or that take several requests. They have no text for people here.
    static let others: [String: CommandTable.Function] = [
        "tell": .read(ScriptTell.ask),
        "osd new": .change(OSDCommands.new),
        "log": .change(LogCommands.write),
        "auth monitor": .change(MonCommands.prime),
        "gateway report": .change(GatewayCommands.report),
        "schedule report": .change(ScheduleCommands.report),
        "time confirm": .read(ScheduleCommands.confirmTime),
        "osd images": .read(PerformanceCommands.images),
        "host drain": .change(HostCommands.drain),
        "host rm": .change(HostCommands.remove),
        "host keys": .change(HostKeys.renew),
        "turn take": .change(TurnCommands.take),
        "osd balance": .change(UpmapCommands.balance),
        "auth prepare": .change(AccessCommands.prepare),
        "auth join": .read(InvitationCommands.join),
        "auth volunteer": .change(InvitationCommands.volunteer),
        "auth require": .change(AccessCommands.require),
        "auth release": .change(AccessCommands.release),
        "osd pool selfmanaged-snap create": .change(SnapshotCommands.create),
        "osd pool selfmanaged-snap rm": .change(SnapshotCommands.remove),
    ]
}

# Runs Proxmox's plugin for RBD storage against the cluster of CEPH_CONF, for Tests/Conformance/proxmox.
#
# usage: perl proxmox.pl RBDPlugin.pm POOL [FSID]
#
# With FSID, the storage has the option krbd, and disks are devices of the kernel.
# The modules of Proxmox that the plugin uses are replaced by the few functions that it calls.
use strict;
use warnings;

package PVE::Tools;
use Exporter 'import';
our @EXPORT_OK = qw(run_command trim file_read_firstline);

# Runs a program, gives what it prints to the functions line by line, and dies if it fails.
sub run_command {
    my ($command, %options) = @_;
    my $errors = "$ENV{WORK}/errors";
    my $pid = open(my $lines, '-|') // die "fork: $!\n";
    if (!$pid) {
        open(STDERR, '>', $errors) or die;
        open(STDOUT, $options{output}) or die if $options{output};
        open(STDIN, $options{input}) or die if $options{input};
        exec(@$command) or die;
    }
    while (my $line = <$lines>) {
        chomp $line;
        $options{outfunc}->($line) if $options{outfunc};
    }
    close($lines);
    my $status = $?;
    open(my $said, '<', $errors) or die;
    my @said = <$said>;
    chomp @said;
    $options{errfunc}->($_) for $options{errfunc} ? @said : ();
    die join(' ', @$command) . " failed: @said\n" if $status;
}
sub trim { return $_[0] =~ s/^\s+|\s+$//gr }
sub file_read_firstline { open(my $file, '<', $_[0]) or return undef; return scalar <$file> }
sub split_list { return split(/[,;\s]+/, $_[0]) }
sub parse_host_and_port { return $_[0] =~ /^(.*?)(?::(\d+))?$/ }

package PVE::CephConfig;
sub ceph_connect_option { return { ceph_conf => $ENV{CEPH_CONF}, userid => 'proxmox', keyring => $ENV{KEYRING}, auth_supported => 'cephx' } }
sub hostlist { return join($_[1], PVE::Tools::split_list($_[0])) }

package PVE::RADOS;
# Debian's librados for Python: the module of Proxmox is a wrapper of the same library.
sub new { return bless {}, $_[0] }
sub mon_command {
    my ($self, $command) = @_;
    open(my $answer, '-|', '/usr/bin/python3', '-c', <<'END', JSON::encode_json($command)) or die;
import os, rados, sys
with rados.Rados(conffile=os.environ['CEPH_CONF'], rados_id='proxmox', conf={'keyring': os.environ['KEYRING']}) as cluster:
    status, answer, words = cluster.mon_command(sys.argv[1], b'')
    sys.exit(words) if status else print(answer.decode())
END
    my $text = join('', <$answer>);
    close($answer) or die "no answer from the monitor\n";
    return JSON::decode_json($text);
}

package PVE::Cluster;
use Exporter 'import';
our @EXPORT_OK = qw(cfs_read_file);
sub cfs_read_file { return { global => { fsid => PVE::RADOS->new->mon_command({ prefix => 'fsid', format => 'json' })->{fsid} } } }

package PVE::JSONSchema;
use Exporter 'import';
our @EXPORT_OK = qw(get_standard_option);
sub get_standard_option { return {} }

package PVE::ProcFSTools;
sub kernel_version { return (6, 8) }

package PVE::RPCEnvironment;
sub is_worker { return 0 }

package PVE::Storage::Common;
sub align_size_up { my ($size, $unit) = @_; return int(($size + $unit - 1) / $unit) * $unit }

package PVE::Storage::Plugin;
sub get_next_vm_diskname {
    my ($names, $storage, $vm) = @_;
    my %taken = map { $_ => 1 } @$names;
    for my $n (0 .. 99) {
        return "vm-$vm-disk-$n" if !$taken{"vm-$vm-disk-$n"} && !$taken{"base-$vm-disk-$n"};
    }
    die "no name is free\n";
}
sub write_common_header { syswrite($_[0], pack('Q<', $_[1])) }
sub read_common_header { sysread($_[0], my $size, 8); return unpack('Q<', $size) }

package main;
use Fcntl qw(SEEK_SET);
use JSON;

BEGIN {
    $INC{"PVE/$_.pm"} = $0 for qw(CephConfig Cluster JSONSchema ProcFSTools RADOS RPCEnvironment Storage/Plugin Storage/Common Tools);
}
my ($file, $pool, $fsid) = @ARGV;
require $file;
my $rbd = 'PVE::Storage::RBDPlugin';
my $config = { type => 'rbd', pool => $pool };

sub is {
    my ($what, $is, $expected) = @_;
    die "$what: '$is' instead of '$expected'\n" if $is ne $expected;
    print "ok $what\n";
}
sub names { return join(' ', map { $_->{volid} } @{ $rbd->list_images('ceph', $config, $_[0]) }) }
sub size { return scalar $rbd->volume_size_info($config, 'ceph', $_[0]) }
# What QEMU reads or writes, in the way that a virtual machine is started.
sub disk {
    my ($volume, $command, $snapshot) = @_;
    my ($path) = $rbd->path($config, $volume, 'ceph', $snapshot);
    my @readonly = $snapshot ? '-r' : ();
    my $said = '';
    PVE::Tools::run_command(['qemu-io', '-f', 'raw', @readonly, '-c', $command, $path], outfunc => sub { $said .= shift });
    die "$command on $volume: $said\n" if $said =~ /failed/;
}

# Maps a volume as the start of a container does, gives the open device to a function, and unmaps it.
sub with_device {
    my ($volume, $snapshot, $use) = @_;
    $rbd->activate_volume('ceph', $config, $volume, $snapshot, {}, {});
    my ($path) = $rbd->path($config, $volume, 'ceph', $snapshot);
    open(my $device, $snapshot ? '<' : '+<', $path) or die "$path: $!\n";
    $use->($device);
    close($device) or die "$path: $!\n";
    $rbd->deactivate_volume('ceph', $config, $volume, $snapshot, {});
    die "$path is still there\n" if -e $path;
}
sub put { sysseek($_[0], $_[1], SEEK_SET) && syswrite($_[0], $_[2]) && $_[0]->sync or die "write: $!\n" }
sub begin { sysseek($_[0], 0, SEEK_SET); sysread($_[0], my $text, 8) or die "read: $!\n"; return $text }

if ($fsid) {
    @$config{qw(krbd fsid)} = (1, $fsid);
    my $disk = $rbd->alloc_image('ceph', $config, 200, 'raw', undef, 16 * 1024);
    with_device($disk, undef, sub {
        my ($device) = @_;
        put($device, 0, 'original');
        $rbd->volume_snapshot($config, 'ceph', $disk, 'before');
        put($device, 0, 'replaced');
        $rbd->volume_resize($config, 'ceph', $disk, 32 << 20, 1);
        is('resize a mapped disk', sysseek($device, 0, Fcntl::SEEK_END), 32 << 20);
    });
    with_device($disk, 'before', sub { is('map a snapshot', begin($_[0]), 'original') });
    $rbd->volume_snapshot_rollback($config, 'ceph', $disk, 'before');
    $rbd->volume_snapshot_delete($config, 'ceph', $disk, 'before', 0);
    my $base = $rbd->create_base('ceph', $config, $disk);
    my $linked = $rbd->clone_image($config, 'ceph', $base, 201);
    with_device($linked, undef, sub { is('map a linked clone', begin($_[0]), 'original'); put($_[0], 4, 'CLON') });
    with_device($linked, undef, sub { is('write to a linked clone', begin($_[0]), 'origCLON') });
    $rbd->free_image('ceph', $config, $linked, 0);
    $rbd->free_image('ceph', $config, $base, 1);
    is('remove', names(), '');
    exit;
}

$rbd->activate_storage('ceph', $config, {});
my ($total, $free, $used, $active) = $rbd->status('ceph', $config, {});
is('status', $active && $total == $free + $used && $free > 0, 1);

my $disk = $rbd->alloc_image('ceph', $config, 100, 'raw', undef, 64 * 1024);
is('create', $disk, 'vm-100-disk-0');
is('the next name', $rbd->alloc_image('ceph', $config, 100, 'raw', undef, 1000), 'vm-100-disk-1');
is('list', names(100), 'ceph:vm-100-disk-0 ceph:vm-100-disk-1');
is('size', size($disk), 64 << 20);
$rbd->activate_volume('ceph', $config, $disk, undef, {}, {});
disk($disk, 'write -P 1 0 1M');
$rbd->volume_resize($config, 'ceph', $disk, 96 << 20, 0);
is('resize', size($disk), 96 << 20);
my (undef, undef, $occupied) = $rbd->volume_size_info($config, 'ceph', $disk);
is('space in use', $occupied > 0 && $occupied <= 96 << 20, 1);

$rbd->volume_snapshot($config, 'ceph', $disk, 'before');
disk($disk, 'write -P 2 0 1M');
disk($disk, 'read -P 1 0 1M', 'before');
$rbd->volume_snapshot_rollback($config, 'ceph', $disk, 'before');
disk($disk, 'read -P 1 0 1M');
is('roll back', 1, 1);
my $clone = $rbd->clone_image($config, 'ceph', $disk, 101, 'before');
disk($clone, 'read -P 1 0 1M');
disk($clone, 'write -P 3 0 4k');
is('clone of a snapshot', $clone, 'vm-101-disk-0');
$rbd->free_image('ceph', $config, $clone, 0);
$rbd->volume_snapshot_delete($config, 'ceph', $disk, 'before', 0);

my $base = $rbd->create_base('ceph', $config, $disk);
is('template', $base, 'base-100-disk-0');
my $linked = $rbd->clone_image($config, 'ceph', $base, 102);
is('linked clone', $linked, 'base-100-disk-0/vm-102-disk-0');
is('list with the template', names(102), "ceph:$linked");
disk($linked, 'read -P 1 0 1M');

open(my $stream, '+>', "$ENV{WORK}/stream") or die;
$rbd->volume_export($config, 'ceph', $stream, 'vm-102-disk-0', 'raw+size');
sysseek($stream, 0, SEEK_SET);
is('move to another storage', $rbd->volume_import($config, 'ceph', $stream, 'vm-103-disk-0', 'raw+size'), 'ceph:vm-103-disk-0');
disk('vm-103-disk-0', 'read -P 1 0 1M');
is('rename', $rbd->rename_volume($config, 'ceph', 'vm-103-disk-0', 104), 'ceph:vm-104-disk-0');
my $options = $rbd->qemu_blockdev_options($config, 'ceph', 'vm-104-disk-0', undef, { hints => { 'efi-disk' => 1 } });
is('options of an EFI disk', $options->{image}, 'vm-104-disk-0');

$rbd->free_image('ceph', $config, $_, 0) for ($linked, 'vm-104-disk-0', 'vm-100-disk-1');
$rbd->free_image('ceph', $config, $base, 1);
is('remove', names(), '');

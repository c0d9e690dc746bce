"""Runs moto's emulation of EC2 on a free port, and stops when standard input is closed.

Prints the port. A running instance and a stopped one have the tag "cluster", with different values.
"""

import os
import sys
from pathlib import Path

# Loading the catalog of images takes several seconds.
os.environ["MOTO_EC2_LOAD_DEFAULT_AMIS"] = "false"

import boto3
from botocore.config import Config

sys.path.append(str(Path(__file__).resolve().parents[4] / "tests/testkit"))
from throttled_moto import serve

port = serve()
ec2 = boto3.client(
    "ec2",
    endpoint_url=f"http://127.0.0.1:{port}",
    region_name="eu-west-1",
    aws_access_key_id="id",
    aws_secret_access_key="secret",
    config=Config(proxies={}),
)
network = ec2.create_vpc(CidrBlock="127.0.0.0/16")["Vpc"]["VpcId"]
subnet = ec2.create_subnet(VpcId=network, CidrBlock="127.0.0.0/24")["Subnet"]["SubnetId"]


def run(address, value):
    tags = [{"ResourceType": "instance", "Tags": [{"Key": "cluster", "Value": value}]}]
    started = ec2.run_instances(
        ImageId="ami-12345678", MinCount=1, MaxCount=1, SubnetId=subnet, PrivateIpAddress=address, TagSpecifications=tags
    )
    return started["Instances"][0]["InstanceId"]


run("127.0.0.1", "a&b =c")
ec2.stop_instances(InstanceIds=[run("127.0.0.9", "other")])
print(port, flush=True)
sys.stdin.read()
